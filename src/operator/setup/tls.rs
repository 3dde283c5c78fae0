//! The certificate, key and authority that `node prepare` is given, or the self-signed certificate that it makes.
//!
//! They are in the same place on every node, since the configuration that names them goes from node to node.

use std::fs::{self, DirBuilder};
use std::net::IpAddr;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use super::files;
use super::runner::{Call, Runner, soon};
use super::server::Server;
use crate::instance::prepared::{self_signed_files, tls_directory};
use crate::instance::{Instance, installation};
use crate::operator::error::{Error, refused};
use crate::policy::setup::configuration::TLS_FILES;
use crate::sys::{Owner, Program, read_untrusted, write_new};
use crate::types::NodeName;

/// Only one command that sets up nodes runs at a time.
const STAGE: &str = "/run/pgbaton-setup-tls";
/// A system's whole bundle of authorities has a quarter of it.
const LARGEST: u64 = 1 << 20;
/// Before that version, libpq looks for an IP address only among a certificate's DNS names.
const READS_ADDRESSES: u32 = 15;

// clap would show a doc comment as the command's description.
#[derive(Debug, clap::Args)]
pub(super) struct Files {
    /// This node's certificate, valid for its name and the virtual IP
    #[arg(long, value_name = "FILE", requires_all = ["tls_key", "tls_ca"])]
    tls_cert: Option<PathBuf>,
    /// The certificate's private key, without a passphrase
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// The CA certificate with which the nodes verify each other
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_ca: Option<PathBuf>,
    /// Make no certificate; require neither TLS nor channel binding
    #[arg(long, conflicts_with = "tls_cert")]
    pub(super) plain_text: bool,
}

/// The files that a server is told to use instead of its own.
pub(super) type Certificate = [PathBuf; 2];

/// Those that [`Identity::install`] writes.
pub(super) fn given_certificate(server: &Server, port: u16) -> Certificate {
    let [certificate, key, _] = TLS_FILES.map(|name| tls_directory(server.owner.home(), port).join(name));
    [certificate, key]
}

/// Gives the node a certificate of its own, unless it has one. Nobody verifies it, since channel binding proves the
/// server; so it may last for as long as the node does.
pub(super) fn sign_own(runner: &Runner, server: &Server, node: &NodeName, port: u16) -> Result<Certificate, Error> {
    let files = self_signed_files(server.owner.home(), port);
    if files.iter().all(|file| file.metadata().is_ok_and(|it| it.len() > 0)) {
        return Ok(files);
    }
    let directory = tls_directory(server.owner.home(), port);
    runner.run("make room for a certificate", files::make_directory(&server.owner, &directory))?;
    let request = Call::by(&server.owner, "openssl")
        .args(["req", "-x509", "-newkey", "rsa:2048", "-sha256", "-nodes", "-days", "36500"])
        .args(["-subj", &format!("/CN={node}"), "-addext", &format!("subjectAltName=DNS:{node}")]);
    runner.run("make a self-signed certificate", request.arg("-out").arg(&files[0]).arg("-keyout").arg(&files[1]))?;
    Ok(files)
}

/// The files in a temporary place where postgres can read them, so that they are tried before anything is changed.
pub(super) struct Identity {
    /// In the order of [`TLS_FILES`].
    given: [PathBuf; 3],
    contents: Vec<Vec<u8>>,
    owner: Owner,
}

impl Files {
    /// Whether the node has the files that are given, if any are.
    pub(super) fn is_installed(&self, instance: &Instance, owner: &Owner, port: u16) -> bool {
        let mut pairs = [&self.tls_cert, &self.tls_key, &self.tls_ca].into_iter().flatten().zip(TLS_FILES);
        pairs.all(|(given, name)| {
            let installed = installation::read(instance, &tls_directory(owner.home(), port).join(name)).ok();
            read_untrusted(given, owner, LARGEST, soon()).is_ok_and(|given| Some(given) == installed)
        })
    }

    pub(super) fn stage(&self, owner: &Owner) -> Result<Option<Identity>, Error> {
        let (Some(certificate), Some(key), Some(authority)) = (&self.tls_cert, &self.tls_key, &self.tls_ca) else {
            return Ok(None);
        };
        let given = [certificate, key, authority].map(PathBuf::clone);
        let read = |path: &PathBuf| {
            read_untrusted(path, owner, LARGEST, soon())
                .map_err(|e| refused(format!("cannot read {}: {e}", path.display())))
        };
        let contents = given.iter().map(read).collect::<Result<_, _>>()?;
        let identity = Identity { given, contents, owner: owner.clone() };
        identity.write().map_err(|error| refused(format!("cannot write in {STAGE}: {error}")))?;
        identity.check_key()?;
        Ok(Some(identity))
    }
}

impl Identity {
    pub(super) fn given(&self) -> &[PathBuf; 3] {
        &self.given
    }

    pub(super) fn directory(&self) -> &'static str {
        STAGE
    }

    fn write(&self) -> std::io::Result<()> {
        let _ = fs::remove_dir_all(STAGE);
        DirBuilder::new().mode(0o711).create(STAGE)?;
        fs::set_permissions(STAGE, fs::Permissions::from_mode(0o711))?;
        for (path, content) in staged().iter().zip(&self.contents) {
            write_new(path, 0o600, content)?;
            chown(path, Some(self.owner.uid()), None)?;
        }
        Ok(())
    }

    fn openssl(&self, words: &[&str], file: &Path) -> Result<String, String> {
        let output = Program::new("openssl").owned_by(&self.owner).args(words).arg(file).output(soon());
        let output = output.map_err(|error| format!("{error}; install openssl"))?;
        if output.status.success() {
            return Ok(output.stdout);
        }
        let mut said = output.stderr.lines().chain(output.stdout.lines());
        let verdict = said.find_map(|line| line.split_once("depth lookup:"));
        Err(verdict.map_or("openssl cannot read a file as PEM", |(_, why)| why.trim()).to_owned())
    }

    fn check_key(&self) -> Result<(), Error> {
        let ([certificate, key, _], [named, named_key, _]) = (staged(), self.given.each_ref().map(|it| it.display()));
        let public = self.openssl(&["x509", "-noout", "-pubkey", "-in"], &certificate);
        let public = public.map_err(|why| refused(format!("{named} is no certificate: {why}")))?;
        match self.openssl(&["pkey", "-pubout", "-passin", "pass:", "-in"], &key) {
            Ok(derived) if derived == public => Ok(()),
            Ok(_) => Err(refused(format!("{named_key} is not the key of {named}"))),
            Err(_) => Err(refused(format!("{named_key} is no key in PEM, or has a passphrase; see pgbaton-tls(7)"))),
        }
    }

    fn verify(&self, options: &[&str]) -> Result<(), String> {
        let [certificate, _, authority] = staged().map(|path| path.display().to_string());
        // Unlike `-CAfile`, it keeps OpenSSL 3 from consulting the system's store, which libpq does not do either.
        let words = ["verify", "-trusted", &authority, "-untrusted", &certificate];
        self.openssl(&[&words, options].concat(), Path::new(&certificate)).map(drop)
    }

    /// Standbys connect to the address, and for a fetch or without an address to the node.
    pub(super) fn check_names(&self, node: &NodeName, address: Option<IpAddr>, major: u32) -> Result<(), Error> {
        let [certificate, _, authority] = self.given.each_ref().map(|it| it.display());
        self.verify(&["-purpose", "sslserver"])
            .map_err(|why| refused(format!("{certificate} is no valid server certificate by {authority}: {why}")))?;
        for name in address.map(|it| it.to_string()).into_iter().chain([node.to_string()]) {
            let may_be_address = major >= READS_ADDRESSES && name.parse::<IpAddr>().is_ok();
            let is_named = self.verify(&["-verify_hostname", &name]).is_ok()
                || (may_be_address && self.verify(&["-verify_ip", &name]).is_ok());
            if !is_named {
                let kind = if may_be_address { "IP" } else { "DNS" };
                return Err(refused(format!(
                    "{certificate} is not valid for {name}, so standbys would refuse this node; have it issued with \
                     {kind}:{name} in subjectAltName"
                )));
            }
        }
        Ok(())
    }

    /// For a server that demands client certificates.
    pub(super) fn check_as_client(&self) -> Result<(), Error> {
        self.verify(&["-purpose", "sslclient"]).map_err(|why| {
            let certificate = self.given[0].display();
            refused(format!(
                "{certificate} cannot serve as a client certificate: {why}; have it issued with clientAuth"
            ))
        })
    }

    pub(super) fn install(&self, runner: &Runner, server: &Server, port: u16) -> Result<(), Error> {
        let directory = tls_directory(server.owner.home(), port);
        runner.in_one_piece(|| {
            for ((name, given), content) in TLS_FILES.iter().zip(&self.given).zip(&self.contents) {
                server
                    .edit(runner, &directory.join(name), &format!("(as {})", given.display()), |_| content.clone())?;
            }
            Ok(())
        })
    }
}

impl Drop for Identity {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(STAGE);
    }
}

fn staged() -> [PathBuf; 3] {
    TLS_FILES.map(|name| Path::new(STAGE).join(name))
}
