// The worker behind Zensical's search dialog. Zensical's own worker demands every word of a query, so a question or a
// pasted error message finds nothing. This one ranks the sections by how many of the words they have, and how rare
// those are (BM25).

const [SETUP, READY, QUERY, RESULT, FAILURE] = [0, 1, 2, 3, 4];
const MOST_HITS = 20;
const MARKUP = /<[^>]*>|&#?\w+;/g;
const WORD = /[\p{L}\p{N}]+(?:[_'’][\p{L}\p{N}]+)*/gu;

/** Makes the function that turns a text into the terms of the index. `config` is search.toml. */
function termsBy(config, stemmer) {
  const ignored = new Set(config.ignored.trim().split(/\s+/));
  const whole = (pattern) => new RegExp(`\\b(?:${pattern})\\b`, "g");
  const synonyms = Object.entries(config.synonyms).map(([word, others]) => [whole(others), word]);
  return (text) => {
    let plain = text.toLowerCase();
    for (const [others, word] of synonyms) plain = plain.replace(others, word);
    const words = (plain.replace(/n['’]t\b/g, " not").match(WORD) ?? []).map((word) => word.replace(/['’].*/, ""));
    const parts = words.flatMap((word) => word.split("_")).filter((part) => !ignored.has(part)).map(stemmer);
    // Pairs of neighbours favour a section that has the words in the same order.
    const pairs = parts.slice(1).map((part, at) => `${parts[at]} ${part}`);
    return [...parts, ...pairs];
  };
}

/** The markup becomes spaces, so that positions stay what they are in the HTML. */
function withoutMarkup(html) {
  return html.replace(MARKUP, (markup) => " ".repeat(markup.length));
}

async function searchOf({ config, items }) {
  const [{ default: MiniSearch }, { stemmer }] = await Promise.all([import("./minisearch.js"), import("./stemmer.js")]);
  const termsOf = termsBy(config, stemmer);
  const index = new MiniSearch({ fields: ["title", "text", "path"], tokenize: termsOf });
  const plain = (html) => withoutMarkup(html).replace(/\s+/g, " ");
  for (const [id, { title, text, path }] of items.entries()) {
    index.add({ id, title: plain(title), text: plain(text), path: path.at(-1) });
  }

  const highlighted = (field, html, terms) => {
    const words = withoutMarkup(html).matchAll(WORD).filter(([word]) => termsOf(word).some((it) => terms.includes(it)));
    const ranges = words.map(({ 0: word, index: start }) => ({ start, end: start + word.length, value: word.length }));
    return { field, value: { highlight: { ranges: ranges.toArray() } } };
  };
  return (query) => {
    const isPair = (term) => term.includes(" ");
    // The last word may be unfinished.
    const unfinished = termsOf(query).findLast((term) => !isPair(term));
    const hits = index.search(query, {
      boost: { title: 3 },
      boostTerm: (term) => (isPair(term) ? 0.5 : 1),
      prefix: (term) => term === unfinished,
      // A long word may have a typing error.
      fuzzy: (term) => term.length > 5 && !isPair(term) && 1,
      weights: { prefix: 0.4, fuzzy: 0.2 },
    });
    return hits.slice(0, MOST_HITS).map(({ id, terms }) => {
      return { id, matches: ["title", "text"].map((field) => highlighted(field, items[id][field], terms)) };
    });
  };
}

let search;
self.onmessage = async ({ data: { type, data } }) => {
  try {
    if (type === SETUP) {
      search = await searchOf(data);
      self.postMessage({ type: READY });
    } else if (type === QUERY) {
      const items = search(data.input);
      self.postMessage({ type: RESULT, data: { items, pagination: { total: items.length } } });
    }
  } catch (error) {
    console.error(error);
    self.postMessage({ type: FAILURE });
  }
};
