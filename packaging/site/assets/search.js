// The theme's search finds sections with any of the words, and reads the hyphens of --dry-run as "without".
// Readers look for options, IDs and messages, so each query is rewritten to ask for all its words.
{
  const QUERY = 2;
  const post = Worker.prototype.postMessage;
  Worker.prototype.postMessage = function (message) {
    if (message.type !== QUERY) return post.call(this, message);
    const words = message.data.match(/\w+(\.\d+)*/g) ?? [];
    return post.call(this, { ...message, data: words.map((word) => `+${word}*`).join(" ") });
  };
}
