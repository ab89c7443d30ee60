/** A value as the grid shows it. Long texts are truncated, and blobs show only their size. */
import { numberText } from '../../cli/features/import/text/export-format.ts';
import type { Value } from '../api/value.ts';

export type Cell =
  | { readonly type: 'null' }
  | { readonly type: 'integer' | 'float'; readonly text: string }
  | { readonly type: 'text'; readonly text: string; readonly isCut: boolean }
  | { readonly type: 'blob'; readonly sizeBytes: number }
  /** A value that SQLite will fill in when the new row is written. */
  | { readonly type: 'default' };

export function cellOf(value: Value): Cell {
  switch (value.type) {
    case 'null':
      return { type: 'null' };
    case 'integer':
      return { type: 'integer', text: value.value };
    case 'float':
      return { type: 'float', text: numberText(value.value) };
    case 'text':
      return { type: 'text', text: value.value, isCut: false };
    case 'blob':
      return { type: 'blob', sizeBytes: Math.floor((value.base64.replace(/=+$/, '').length * 3) / 4) };
  }
}

/** A run of text, or the marker for an invisible character. */
interface TextPart {
  readonly text: string;
  readonly isMark: boolean;
}

const UNSEEN =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are looked for
  /[\u0000-\u001f\u007f-\u00a0\u00ad\u061c\u115f\u1160\u180e\u200b-\u200f\u2028-\u202f\u205f-\u206f\u3000\u3164\ufeff\ufff9-\ufffb]|^ +| +$/g;

const SIGNS: Readonly<Record<string, string>> = { '\n': '↵', '\t': '⇥', '\r': '␍', '\0': '␀' };

export function partsOf(text: string): readonly TextPart[] {
  const parts: TextPart[] = [];
  let from = 0;
  for (const match of text.matchAll(UNSEEN)) {
    if (match.index > from) parts.push({ text: text.slice(from, match.index), isMark: false });
    parts.push({ text: signOf(match[0]), isMark: true });
    from = match.index + match[0].length;
  }
  if (from < text.length) parts.push({ text: text.slice(from), isMark: false });
  return parts;
}

function signOf(unseen: string): string {
  if (unseen.startsWith(' ')) return '␠'.repeat(Math.min(unseen.length, 8));
  return SIGNS[unseen] ?? `U+${unseen.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`;
}

export function bytesText(bytes: number): string {
  if (bytes < 1_024) return `${bytes} ${bytes === 1 ? 'byte' : 'bytes'}`;
  const units = ['KiB', 'MiB', 'GiB', 'TiB'];
  let size = bytes / 1_024;
  let unit = 0;
  while (size >= 1_024 && unit < units.length - 1) {
    size /= 1_024;
    unit++;
  }
  return `${size < 10 ? size.toFixed(1) : Math.round(size)} ${units[unit]}`;
}
