// The part of the document that the editor shows: one policy, or all of it if the name is empty.

/** @param {StoredDocument} stored @param {string} name */
const rangesOf = ({ sections }, name) => (Object.hasOwn(sections, name) ? sections[name] : undefined) ?? [];

/** Returns the text as a text area holds it. @param {StoredDocument} stored @param {string} name */
export function partOf(stored, name) {
  const lines = stored.document.split("\n");
  const text = name ? rangesOf(stored, name).flatMap(({ from, to }) => lines.slice(from, to)).join("\n") : stored.document;
  return text.replace(/\r$/, "").replace(/\r\n?/g, "\n");
}

/**
 * Returns the document with a draft in place of a part, and the number of lines before the draft.
 * A policy that the document has lost is added at its end.
 * @param {StoredDocument} stored @param {string} name @param {string} draft
 */
export function withDraft(stored, name, draft) {
  if (!name) return { text: draft, before: 0 };
  const eol = stored.document.includes("\r\n") && !/(?<!\r)\n/.test(stored.document) ? "\r\n" : "\n";
  const lines = stored.document.split(eol);
  const ranges = rangesOf(stored, name);
  const before = ranges[0]?.from ?? lines.length;
  const after = lines.filter((_, i) => i >= before && !ranges.some(({ from, to }) => from <= i && i < to));
  return { text: [...lines.slice(0, before), ...draft.split("\n"), ...after].join(eol), before };
}

/** A key before the first header would become part of the policy above. @param {string} draft @returns {Problem[]} */
export function strayKeys(draft) {
  const lines = draft.split("\n");
  const first = lines.findIndex((line) => !/^\s*(#|$)/.test(line));
  return first < 0 || /^\s*\[/.test(lines[first] ?? "") ? [] : [{ line: first + 1, message: "a policy starts with a header, such as [policy.NAME]" }];
}
