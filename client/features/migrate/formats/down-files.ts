/** Recognizes the files that undo a migration. */
import { effectsOf, undoes } from './effects.ts';
import type { Migration } from './format.ts';
import { isSameVersion, subjectOf } from './names.ts';

type NamedFile = Pick<Migration, 'name' | 'file'>;

const DOWN_WORD = /^(?:down|undo|rollback|revert)$/;

export function hasDownWord(name: string): boolean {
  return subjectOf(name).some((word) => DOWN_WORD.test(word));
}

/** Returns true if the subjects differ only by a word such as "down", which may stand in the place of "up". */
export function isNamedAsDownOf(
  name: string,
  upName: string,
  isDown = (word: string): boolean => DOWN_WORD.test(word),
): boolean {
  const [words, up] = [subjectOf(name), subjectOf(upName).join()];
  return words.some(
    (word, at) =>
      isDown(word) &&
      [[], ['up'], ['do'], ['upgrade']].some(
        (other) => [...words.slice(0, at), ...other, ...words.slice(at + 1)].join() === up,
      ),
  );
}

/** A down file has the version of its migration and a word such as "down". Its name or its statements prove the rest. */
export function isDownFileOf({ name, file }: NamedFile, up: NamedFile): boolean {
  if (file === up.file || !isSameVersion(name, up.name) || !hasDownWord(name)) return false;
  if (isNamedAsDownOf(name, up.name)) return true;
  if (hasDownWord(up.name)) return false;
  const words = subjectOf(name);
  if (words.length === 1) return true;
  if (subjectOf(up.name).includes('up') && /^down,|,down$/.test(words.join())) return true;
  const done = effectsOf(up.file.lenientText);
  return effectsOf(file.lenientText).every((effect) => undoes(effect, done));
}
