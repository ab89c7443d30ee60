/** Shows the equivalent `tidemark` command with a button that copies it. */
import { useState } from 'preact/hooks';
import { root } from '../api/request.ts';
import { notifyFailure } from '../state/notices.ts';
import { copyText } from './clipboard.ts';

const COPIED_NOTICE_MS = 1_500;
/** The command's default URL. */
const DEFAULT_URL = /^http:\/\/(?:127\.0\.0\.1|localhost):8080$/;

export function Command({ text: given }: { readonly text: string }) {
  // Without --url, the pasted command would act on another cluster.
  const url = location.origin + root().slice(0, -1);
  const text = DEFAULT_URL.test(url) ? given : `${given} --url ${quoted(url)}`;
  return <Copyable text={text} what={`the command ${text}`} />;
}

/** `what` names the text for screen readers. */
export function Copyable({ text, what }: { readonly text: string; readonly what: string }) {
  const [isCopied, setCopied] = useState(false);
  const copy = async (): Promise<void> => {
    await copyText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), COPIED_NOTICE_MS);
  };
  return (
    <div class="command">
      <code>{text}</code>
      <button type="button" onClick={() => copy().catch(notifyFailure)} aria-label={`Copy ${what}`}>
        {isCopied ? 'Copied' : 'Copy'}
      </button>
    </div>
  );
}

/** Quotes a word for a POSIX shell. */
export function quoted(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  return /["$`\\!]/.test(word) ? `'${word.replaceAll("'", "'\\''")}'` : `"${word}"`;
}
