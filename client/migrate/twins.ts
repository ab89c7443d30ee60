/** Finds the migrations that may repeat or undo another one, or that share its version and depend on their order. */
import { relative } from 'node:path';
import type { TidemarkError } from '../../src/base/errors.ts';
import type { MigrationFolder } from './folder.ts';
import { hasDownWord, isNamedAsDownOf } from './formats/down-files.ts';
import { destroys, type Effect, effectsOf, undoes, writesRows } from './formats/effects.ts';
import { optionWith, refusal, toRunAnyway } from './formats/errors.ts';
import type { Migration } from './formats/format.ts';
import { isSameVersion, mayMeanDown, numberOf, subjectOf } from './formats/names.ts';
import { endOfUpPart } from './formats/plain.ts';
import { scriptOf } from './script.ts';

interface Twin {
  readonly other: Migration;
  readonly relation: keyof typeof REASONS;
}

const REASONS = { copy: 'may be a copy of', down: 'may undo', order: 'has the same version as' } as const;
/** Matches what file managers, editors, merge tools and people add to the name of a copy. */
const COPY_SUFFIX =
  /^(?:[ ~(].*|[-_.]+(?:(?:copy|kopie|copie|copia|bak|backup|old|orig|original|base|local|remote)[-_\d]*|sync-conflict.*|sql))$/i;
/** A statement of these shapes adds nothing when it runs again. The last one is a command to a full-text index. */
const REPEATABLE = /^INSERT\s+(?:OR\s+IGNORE\b|INTO\s+([^\s(]+)\s*\(\s*\1\s*[,)])/i;
const SETS_CONSTANT = /^UPDATE\s+\S+\s+SET\s+[^\s=]+\s*=\s*(?:\d+|'[^']*'|NULL|TRUE|FALSE)\s*(?:WHERE\b|$)/i;
const COPIES_COLUMNS = /\bSELECT\s+(?:\*|[\w\s,"`]+)\sFROM\s+\S+\s*$/i;

/** The journal is read before each migration, but the folder's twins stay the same. */
const twins = new WeakMap<Migration, readonly Twin[]>();

/** Returns the refusal of a pending migration that has a twin, or null. */
export function twinRefusal(
  folder: MigrationFolder,
  migration: Migration,
  applied: ReadonlySet<Migration>,
  pending: readonly Migration[],
): TidemarkError | null {
  const all = twins.get(migration) ?? twinsOf(folder, migration);
  twins.set(migration, all);
  const twin = all.find(({ other, relation }) => {
    if (relation === 'down') return true;
    if (other.isAllowed && (relation === 'order' || isOriginal(folder, migration, other))) return false;
    // After the other one has run, only one order is left. Of two pending copies, the refusal names the copy.
    if (relation === 'order') return pending.includes(other);
    return isOriginal(folder, other, migration) || applied.has(other);
  });
  if (twin === undefined) return null;
  const { file, name } = migration;
  const message = `${file.path} ${REASONS[twin.relation]} ${twin.other.file.path}`;
  if (twin.relation === 'order')
    return refusal(
      `${message}, and the result may depend on their order`,
      `Rename the one that must run second, so that it has a later version. ${toRunAnyway(name)}`,
    );
  return refusal(
    message,
    `If so, remove it or pass ${optionWith('--ignore', relative(folder.path, file.path))}. ${toRunAnyway(name)}`,
  );
}

function isOriginal({ migrations }: MigrationFolder, one: Migration, copy: Migration): boolean {
  if (one.name.startsWith(copy.name)) return false;
  return copy.name.startsWith(one.name) || migrations.indexOf(one) < migrations.indexOf(copy);
}

function twinsOf({ format, migrations }: MigrationFolder, migration: Migration): readonly Twin[] {
  const { name, file } = migration;
  const { statements } = scriptOf(format, migration);
  if (statements.length === 0) return [];
  let effects: readonly Effect[] | undefined;
  const own = (): readonly Effect[] => {
    effects ??= effectsOf(statements.map(({ sql }) => sql).join('\n;'));
    return effects;
  };
  const subject = subjectOf(name);
  const title = /[a-z]{2}.*/i.exec(name)?.[0] ?? name;
  const mayUndo = !format.hasIndex && subject.some(mayMeanDown);
  const undoesAll = (done: readonly Effect[]): boolean =>
    own().length > 0 && own().every((one) => undoes(one, done));
  const relationTo = (other: Migration): Twin['relation'] | null => {
    const sharesVersion = !format.hasIndex && isSameVersion(other.name, name);
    if (file.fingerprint === other.file.fingerprint)
      return sharesVersion || isHarmfulTwice(own(), subjectOf(other.name).join() === subject.join())
        ? 'copy'
        : null;
    // A file that was renumbered often has its new number in a comment.
    if (
      other.name.endsWith(title) &&
      withoutCommentLines(other) === withoutCommentLines(migration) &&
      isHarmfulTwice(own(), false)
    )
      return 'copy';
    if (mayUndo) {
      const isPair = isNamedAsDownOf(name, other.name, mayMeanDown);
      const isSameNumber = numberOf(other.name) === numberOf(name);
      if (isPair && (isSameNumber || (subject.at(-1) === 'down' && own().some(destroys)))) return 'down';
      if (
        subject.at(-1) === 'down' &&
        !own().some(({ target }) => target.includes('down')) &&
        undoesAll(upEffectsOf(other))
      )
        return 'down';
      if (
        format.name === 'plain' &&
        isSameNumber &&
        hasDownWord(name) &&
        !hasDownWord(other.name) &&
        own().some(destroys)
      )
        return 'down';
    }
    const isLonger = name.startsWith(other.name);
    if (isLonger && sharesVersion && COPY_SUFFIX.test(name.slice(other.name.length))) return 'copy';
    if (!sharesVersion) return null;
    const theirs = upEffectsOf(other);
    const rewrites = (effect: Effect): boolean =>
      destroys(effect) &&
      theirs.some((one) => (writesRows(one) || effect.verb === 'DROP') && one.names.has(effect.target));
    if (own().length > 0 && own().every((one) => theirs.some(({ sql }) => sql.trim() === one.sql.trim())))
      return 'copy';
    if (undoesAll(theirs)) return 'down';
    if (!own().some(rewrites)) return null;
    return isLonger || subjectOf(other.name).join() === subject.join() ? 'copy' : 'order';
  };
  return migrations.flatMap((other) => {
    const relation = other === migration ? null : relationTo(other);
    return relation === null ? [] : { other, relation };
  });
}

function withoutCommentLines({ file }: Migration): string {
  return file.lenientText
    .replace(/^[ \t]*--.*/gm, '')
    .replace(/\s+/g, ' ')
    .trim();
}

function upEffectsOf({ file: { lenientText } }: Migration): readonly Effect[] {
  return effectsOf(lenientText.slice(0, endOfUpPart(lenientText)));
}

/** Folders rightly repeat files that define a view, rebuild a table unchanged, or empty a cache. */
function isHarmfulTwice(effects: readonly Effect[], hasSameSubject: boolean): boolean {
  const dropped = effects.filter(({ sql }) => /^DROP\s+TABLE/i.test(sql));
  const copies = effects.filter(
    ({ verb, sql, names }) =>
      verb === 'INSERT' && COPIES_COLUMNS.test(sql) && dropped.some(({ target }) => names.has(target)),
  );
  return effects.some((effect) => {
    if (dropped.includes(effect))
      return hasSameSubject && !copies.some(({ names }) => names.has(effect.target));
    if (effect.verb === 'DELETE' || SETS_CONSTANT.test(effect.sql)) return hasSameSubject;
    return writesRows(effect) && !copies.includes(effect) && !REPEATABLE.test(effect.sql);
  });
}
