/** Changes the whitespace of JSON text and nothing else, so large numbers and the order of keys are kept. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/g;

/** Returns true if the text begins like a JSON object or array. */
export function looksLikeJson(text: string): boolean {
  return /^\s*(?:\{\s*["}]|\[\s*(?:[-\d"{[\]]|true|false|null))/.test(text);
}

/** Returns the parser's message, or null if the text is valid JSON. */
export function jsonError(text: string): string | null {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

export function compactJson(text: string): string {
  return (text.match(TOKEN) ?? []).join('');
}

export function indentJson(text: string): string {
  let depth = 0;
  const newline = (): string => `\n${'  '.repeat(depth)}`;
  return (text.match(TOKEN) ?? [])
    .map((token) => {
      if (token === '{' || token === '[') depth++;
      if (token === '}' || token === ']') {
        depth--;
        return newline() + token;
      }
      if (token === '{' || token === '[' || token === ',') return token + newline();
      return token === ':' ? ': ' : token;
    })
    .join('');
}
