/** Finds the migrations that may repeat or undo another one, or that share its version and depend on their order. */
import { relative } from 'node:path';
import type { TidemarkError } from '../../../src/base/errors.ts';
import type { MigrationFolder } from './folder.ts';
import { hasDownWord, isNamedAsDownOf } from './formats/down-files.ts';
import {
  addsRows,
  copiesColumns,
  destroys,
  type Effect,
  effectsOf,
  isRepeatable,
  isStatement,
  reverses,
  setsConstant,
  undoes,
  writesRows,
} from './formats/effects.ts';
import { optionWith, refusal, toRunAnyway } from './formats/errors.ts';
import type { Migration } from './formats/format.ts';
import { isSameVersion, mayMeanDown, numberOf, subjectOf } from './formats/names.ts';
import { endOfUpPart } from './formats/plain.ts';
import { scriptOf } from './script.ts';
import { hasKeyword } from '../../../compute-node/engine/sql/api.ts';

export interface Twin {
  readonly migration: Migration;
  readonly other: Migration;
  /** The files themselves show the harm of `copy` and `down`. The others need a trial (trials.ts). */
  readonly relation: 'copy' | 'down' | 'repeat' | 'order';
  readonly error: TidemarkError;
}

const COPY = 'may be a copy of';
const REASONS = { copy: COPY, repeat: COPY, down: 'may undo', order: 'has the same version as' };
const RENAMING = 'If no volume has them yet, give the one that must run second a later version.';
/** Matches what file managers, editors, merge tools and people add to the name of a copy. */
const COPY_SUFFIX =
  /^(?:[ ~(].*|[-_.]+(?:(?:copy|kopie|copie|copia|bak|backup|old|orig|original|base|local|remote)[-_\d]*|sync-conflict.*|sql))$/i;
const SECTION_END = /--> statement-breakpoint|--\s*\+goose\s+StatementEnd.*/gi;

/** The journal is read before each migration, but the folder's twins stay the same. */
const twins = new WeakMap<Migration, readonly Twin[]>();
const effects = new WeakMap<Migration, readonly Effect[]>();

/** Returns the twins that stand against a pending migration. */
export function twinsOf(
  folder: MigrationFolder,
  migration: Migration,
  applied: ReadonlySet<Migration>,
  pending: readonly Migration[],
): readonly Twin[] {
  const all = twins.getOrInsertComputed(migration, () => findTwins(folder, migration));
  return all.filter(({ other, relation }) => {
    if (relation === 'down') return true;
    if (other.isAllowed && (relation === 'order' || isOriginal(folder, migration, other))) return false;
    // After the other one has run, only one order is left. Of two pending copies, the refusal names the copy.
    if (relation === 'order') return pending.includes(other);
    return isOriginal(folder, other, migration) || applied.has(other);
  });
}

function isOriginal({ migrations }: MigrationFolder, one: Migration, copy: Migration): boolean {
  if (one.name.startsWith(copy.name)) return false;
  return copy.name.startsWith(one.name) || migrations.indexOf(one) < migrations.indexOf(copy);
}

function findTwins({ path, format, migrations }: MigrationFolder, migration: Migration): readonly Twin[] {
  const { name, file } = migration;
  if (migration.isAllowed || scriptOf(format, migration).statements.length === 0) return [];
  const own = (): readonly Effect[] => upEffectsOf(migration);
  const subject = subjectOf(name);
  const title = /[a-z]{2}.*/i.exec(name)?.[0] ?? name;
  const mayUndo = !format.hasIndex && subject.some(mayMeanDown);
  const addsRowsAgain = (one: Effect): boolean =>
    addsRows(one) &&
    !migrations.flatMap(upEffectsOf).some((later) => destroys(later) && later.table === one.table);
  const relationTo = (other: Migration): Twin['relation'] | null => {
    const sharesVersion = !format.hasIndex && isSameVersion(other.name, name);
    const sharesSubject = (): boolean => subjectOf(other.name).join() === subject.join();
    const undoesAll = (): boolean =>
      own().length > 0 && own().every((one) => undoes(one, upEffectsOf(other)));
    const isEqual = file.fingerprint === other.file.fingerprint;
    const suffix = name.startsWith(other.name) ? name.slice(other.name.length) : '';
    if (sharesVersion && (isEqual || COPY_SUFFIX.test(suffix))) return 'copy';
    // A file that was renumbered often has its new number in a comment.
    const isRenumbered =
      other.name.endsWith(title) && withoutCommentLines(other) === withoutCommentLines(migration);
    if ((isEqual || isRenumbered) && mayHarmTwice(own(), isEqual && sharesSubject()))
      return own().some(addsRowsAgain) ? 'copy' : 'repeat';
    if (mayUndo && !isEqual) {
      const isPair = isNamedAsDownOf(name, other.name, mayMeanDown);
      const isLoneDown = format.name === 'plain' && hasDownWord(name) && !hasDownWord(other.name);
      if (numberOf(other.name) === numberOf(name) && (isPair || (isLoneDown && own().some(destroys))))
        return 'down';
      const isAboutOther = subject.slice(-2, -1).every((word) => subjectOf(other.name).includes(word));
      const isReverse = isAboutOther && undoesAll() && !own().some(({ target }) => target.includes('down'));
      if (subject.at(-1) === 'down' && ((isPair && own().some(destroys)) || isReverse)) return 'down';
    }
    if (!sharesVersion || own().length === 0) return null;
    const theirs = upEffectsOf(other);
    if (own().every((one) => theirs.some(({ sql }) => sql.trim() === one.sql.trim()))) return 'repeat';
    const isSelective = own().every(({ sql }) => hasKeyword(sql, 'WHERE'));
    if (undoesAll() && (mayUndo || (!isSelective && reverses(own(), theirs)))) return 'down';
    const [changes, isChanged] = [rewrites(own(), theirs), rewrites(theirs, own())];
    if ((suffix !== '' || sharesSubject()) && changes && (isChanged || undoesAll())) return 'repeat';
    return changes || isChanged ? 'order' : null;
  };
  return migrations.flatMap((other) => {
    const relation = other === migration ? null : relationTo(other);
    if (relation === null) return [];
    const reason = `${file.path} ${REASONS[relation]} ${other.file.path}`;
    const removal = `If so, remove it or pass ${optionWith('--ignore', relative(path, file.path))}.`;
    const error =
      relation === 'order'
        ? refusal(`${reason}, and the results depend on their order`, `${RENAMING} ${toRunAnyway(name)}`)
        : refusal(reason, `${removal} ${toRunAnyway(name)}`);
    return { migration, other, relation, error };
  });
}

/** Returns true if one of `effects` updates, deletes or drops what one of `others` uses. */
function rewrites(effects: readonly Effect[], others: readonly Effect[]): boolean {
  const meets = ({ verb, target, changed }: Effect, one: Effect): boolean =>
    (writesRows(one) || verb === 'DROP') &&
    one.names.has(target) &&
    (one.verb !== 'UPDATE' || changed.some((column) => one.names.has(column)));
  return effects.some((effect) => destroys(effect) && others.some((one) => meets(effect, one)));
}

/** Returns true if neither migration names anything that the other one changes. */
export function areIndependent(a: Migration, b: Migration): boolean {
  return !upEffectsOf(a).some((x) =>
    upEffectsOf(b).some((y) => x.names.has(y.target) || y.names.has(x.target)),
  );
}

function withoutCommentLines({ file }: Migration): string {
  return file.lenientText
    .replace(/^[ \t]*--.*/gm, '')
    .replace(/\s+/g, ' ')
    .trim();
}

export function upEffectsOf(migration: Migration): readonly Effect[] {
  const read = (text: string): readonly Effect[] =>
    effectsOf(text.slice(0, endOfUpPart(text)).replace(SECTION_END, '$&\n;'));
  return effects.getOrInsertComputed(migration, () => read(migration.file.lenientText));
}

/** Folders rightly repeat files that define a view, rebuild a table unchanged, or empty a cache. */
function mayHarmTwice(effects: readonly Effect[], hasSameSubject: boolean): boolean {
  const dropped = effects.filter((one) => isStatement(one, 'DROP', 'TABLE'));
  const copies = effects.filter(
    (one) => copiesColumns(one) && dropped.some(({ target }) => one.names.has(target)),
  );
  return effects.some((effect) => {
    if (dropped.includes(effect))
      return hasSameSubject && !copies.some(({ names }) => names.has(effect.target));
    if (effect.verb === 'DELETE' || setsConstant(effect)) return hasSameSubject;
    return writesRows(effect) && !copies.includes(effect) && !isRepeatable(effect);
  });
}
