/** The `tidemark` command for what the page offers, to be copied. */
import { useState } from 'preact/hooks';
import { root } from '../api/ask.ts';

const THANKED_MS = 1_500;
/** Where the command looks by itself. */
const DEFAULT_URL = /^http:\/\/(?:127\.0\.0\.1|localhost):8080$/;

export function Command({ text: given }: { readonly text: string }) {
  // Pasted without the address, it would act on another cluster.
  const url = location.origin + root().slice(0, -1);
  const text = DEFAULT_URL.test(url) ? given : `${given} --url ${quoted(url)}`;
  const [isCopied, setCopied] = useState(false);
  const copy = async (): Promise<void> => {
    await copyText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), THANKED_MS);
  };
  return (
    <div class="command">
      <code>{text}</code>
      <button type="button" onClick={copy} aria-label={`Copy the command ${text}`}>
        {isCopied ? 'Copied' : 'Copy'}
      </button>
    </div>
  );
}

/** Plain HTTP from another machine has no clipboard of its own: the browser copies what is selected. */
export async function copyText(text: string): Promise<void> {
  if (navigator.clipboard !== undefined) return navigator.clipboard.writeText(text);
  const area = document.createElement('textarea');
  area.value = text;
  area.className = 'heard';
  (document.querySelector('dialog[open]') ?? document.body).append(area);
  area.select();
  document.execCommand('copy');
  area.remove();
}

/** As a shell takes it. */
export function quoted(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  return /["$`\\!]/.test(word) ? `'${word.replaceAll("'", "'\\''")}'` : `"${word}"`;
}
