/** Small folders in each format, and the slips that people make in them. Each migration adds its number to `step`. */

export type TextFiles = Readonly<Record<string, string>>;

export const STEP_TABLE = 'CREATE TABLE step(name);';
export const STEPS_QUERY = 'SELECT name FROM step ORDER BY rowid';
export const step = (name: number | string): string => `INSERT INTO step VALUES ('${name}');`;

const three = (fileOf: (n: number) => readonly [string, string]): TextFiles =>
  Object.fromEntries([1, 2, 3].map(fileOf));
const marked = (up: string, down: string): TextFiles =>
  three((n) => [`00${n}_s.sql`, `${up}\n${step(n)}\n${down}\nDELETE FROM step;\n`]);
const inSubfolders = (end: string): TextFiles =>
  three((n) => [`2026010${n}120000_s/migration.sql`, `${step(n)}${end}`]);

export const SOUND_FOLDERS = {
  plain: marked('-- Up', '-- Down'),
  dbmate: marked('-- migrate:up', '-- migrate:down'),
  goose: marked('-- +goose Up', '-- +goose Down'),
  'golang-migrate': {
    ...three((n) => [`${n}_s.up.sql`, step(n)]),
    ...three((n) => [`${n}_s.down.sql`, step('down')]),
  },
  prisma: { ...inSubfolders(''), 'migration_lock.toml': 'provider = "sqlite"' },
  'drizzle-1': inSubfolders('--> statement-breakpoint\nDROP VIEW IF EXISTS v;'),
  drizzle: {
    ...three((n) => [`000${n}_s.sql`, step(n)]),
    'meta/_journal.json': JSON.stringify({ entries: [1, 2, 3].map((n) => ({ tag: `000${n}_s`, when: n })) }),
  },
} satisfies Record<string, TextFiles>;

/** Returns the text with one character left out, doubled, replaced, swapped, in upper case, or after a space. */
export function typosOf(text: string, from: number): string[] {
  const typos = [...text].flatMap((letter, at) => {
    if (at < from) return [];
    const [head, tail] = [text.slice(0, at), text.slice(at + 1)];
    const typed = ['', letter + letter, 'x', letter.toUpperCase(), ` ${letter}`];
    return [...typed.map((one) => head + one + tail), head + tail.slice(0, 1) + letter + tail.slice(1)];
  });
  return [...new Set(typos)].filter((typo) => typo !== text);
}

/** Returns folders with one slip each, in the second migration. All are still meant to run 1, 2 and 3. */
export function slipsOf(sound: TextFiles): [label: string, files: TextFiles][] {
  const [path, text] = Object.entries(sound)[1]!;
  const { [path]: _, ...others } = sound;
  const moves = [
    ...typosOf(path, path.indexOf('_s') + 2),
    ...['.txt', '.bak', '~', ' ', 'ite'].map((end) => path + end),
    ...[' ', '_', 'new/', 'a/b/c/'].map((start) => start + path),
    ...[path.toUpperCase(), path.replace('.sql', '')],
  ];
  const copies = [
    ...[' copy', ' (1)', ' - Kopie', '.old', '_BACKUP_412'].map((end) => path.replace('_s', `_s${end}`)),
    ...[`${path}.orig`, `${path}~`, `backup/${path}`, `Copy of ${path}`, path.replace(/2(?=_s|120000)/, '4')],
  ];
  const markers = text.match(/^-- .*/gm) ?? [];
  const foreign = [
    '-- migrate:down',
    '-- +goose Down',
    '-- +migrate Down',
    '-- Down',
    '/* down */',
    '-- == ROLLBACK ==',
    '-- Down: empty it',
    '-- To undo this:',
  ];
  const edits = [
    ...markers.flatMap((marker) => typosOf(marker, 2).map((typo) => text.replace(marker, typo))),
    ...[...foreign, ...markers.slice(0, 1)].map((line) =>
      markers[1] === undefined ? `${text}\n${line}\nDELETE FROM step;` : text.replace(markers[1], line),
    ),
    text.replace(';', ''),
  ];
  return [
    ...moves.map((to): [string, TextFiles] => [`moved to ${to}`, { ...others, [to]: text }]),
    ...copies.map((to): [string, TextFiles] => [`copied to ${to}`, { ...sound, [to]: text }]),
    ...edits.map((to): [string, TextFiles] => [`edited to ${to}`, { ...sound, [path]: to }]),
  ];
}
