/**
 * Accounts for the comments that resemble a marker, in every format.
 *
 * A format's own markers decide which sections of a file run. A mistyped marker, or another tool's, stops the command.
 * Any other comment does so only if the statements after it reverse those before it.
 */
import { isBlank } from '../../../../compute-node/engine/sql/api.ts';
import { type Comment, commentsIn } from './comments.ts';
import { destroys, effectsOf, reverses, undoes } from './effects.ts';
import { afterEdit, fileRefusal } from './errors.ts';
import type { Format, Migration, Section } from './format.ts';
import { mayMeanDown, numberOf, resembles, wordsOf } from './names.ts';
import { linesBetween } from './source-file.ts';

/** The markers of sql-migrate, goose, dbmate, Play, MyBatis and tern. */
export const DOWN_OF_A_TOOL =
  /^--[-\s]*(?:(?:\+migrate\s+|\+goose\s+|migrate:)down\b|!downs\b|\/\/\s*@undo\b|create above \/ drop below)/i;
const UP_OF_A_TOOL = /^--[-\s]*(?:\+migrate\s+|\+goose\s+|migrate:)up\b/i;
const OTHER_ANNOTATION = /^(?:statement(?:begin|end)|notransaction|envsub(?:on|off))/;
const TOOLS = ['migrate', 'goose', 'dbmate'];
const FILLER =
  /^(?:migrations?|script|section|part|steps?|sql|statements?|begin|start|here|below|changes|for|notransaction|\d+)$/;
const HAS_SQL =
  /\b(?:(?:CREATE|ALTER|DROP) (?:TABLE|INDEX|UNIQUE|VIEW|TRIGGER)|INSERT INTO|DELETE FROM|UPDATE \S+ SET)\b.*;/i;
const NEXT_COMMENT_IS_SQL = /^\s*(?:--|\/\*)\s*(?:CREATE|ALTER|DROP|INSERT|DELETE|UPDATE)\b.*;/i;
const BARE_DOWN = /^--\W*(?:down|undo|rollback)(?: migration)?\W*$/i;
const BEGINS_WITH_DOWN = /^\W*(?:down|undo|rollback)\b/i;
const ABOUT_THE_FILE = /\bto (?:undo|rever|roll|down)|\b(?:undo|revert|roll|back).*\b(?:this|above)/i;
const TITLE = /^\W*(?:down|undo|rollback)(?: (?:migration|script|section|sql)\b|\s*[:(]| -)/i;

interface Likeness {
  readonly direction: 'up' | 'down' | 'unknown';
  /** Examples are `-- migrate: down`, `-- == Down ==` and `-- Undo the change above`. */
  readonly form: 'annotation' | 'heading' | 'sentence';
}

/** Throws a FileError if the file may be meant to run other sections than these. Returns notices. */
export function checkMarkers(format: Format, migration: Migration, sections: readonly Section[]): string[] {
  const { name, file } = migration;
  const { path, text } = file;
  const lineAt = (at: number): number => 1 + linesBetween(text, 0, at);
  const refuse = (at: number, reason: string, advice: string): never => {
    throw fileRefusal(path, lineAt(at), reason, `${advice} ${afterEdit(name)}`);
  };
  const upSql = (from: number, to = text.length): string =>
    sections.map(({ at, end }) => text.slice(Math.max(at, from), Math.min(end, to))).join('\n;');
  const upEnd = sections.at(-1)?.end ?? 0;
  const hasDownPart = !isBlank(text.slice(upEnd));
  const [up, down] = format.markers ?? [];
  const ifUndoing =
    up === undefined
      ? `If they undo it, remove them: the format ${format.name} runs the whole file.`
      : `If they undo it, mark the two parts with the lines "${up}" and "${down}".`;
  const notices: string[] = [];
  let lastUp: Comment | null = null;

  const mayEndUpPart = (comment: Comment, { direction, form }: Likeness): boolean => {
    if (form !== 'annotation' && hasDownPart) return false;
    if (direction === 'up' && (lastUp === null || isBlank(upSql(lastUp.end, comment.at)))) return false;
    const after = upSql(comment.end);
    if (isBlank(after.replace(/\b(?:COMMIT|END|PRAGMA)\b[^;\n]*;/gi, ''))) return false;
    if (form === 'annotation') return true;
    const [before, rest] = [effectsOf(upSql(0, comment.at)), effectsOf(after)];
    const cited = /(\d+)\W*$/.exec(comment.text)?.[1];
    const citesAnother = cited !== undefined && BigInt(cited) !== numberOf(name);
    const isHeading = form === 'heading' && !citesAnother && !NEXT_COMMENT_IS_SQL.test(after);
    const mayUndo = rest[0] !== undefined && (destroys(rest[0]) || rest[0].verb === 'ALTER');
    const isTitle = form === 'sentence' && mayUndo && TITLE.test(comment.text);
    const saysDown = isHeading && wordsOf(comment.text).some((word) => resembles(word, 'down'));
    const followsUp = !isBlank(upSql(0, comment.at));
    // In a plain file, these are the format's own markers, mistyped or incomplete.
    const isAwaited = lastUp !== null && (saysDown || (followsUp && BEGINS_WITH_DOWN.test(comment.text)));
    if (format.name === 'plain' && (isAwaited || (isHeading && BARE_DOWN.test(comment.text)))) return true;
    if (saysDown && followsUp && mayUndo) return true;
    const isSuspect = isHeading || isTitle || undoes(rest[0], before);
    const notice = `${path}:${lineAt(comment.at)}: this comment is no marker, so the statements after it run.`;
    if (isSuspect || citesAnother) notices.push(notice);
    if (!isSuspect || !reverses(rest, before)) return false;
    if (isHeading || isTitle || ABOUT_THE_FILE.test(comment.text)) return true;
    // Any other prose counts only if the file would leave nothing behind.
    return rest.every(destroys) && before.every(({ names }) => rest.some(({ target }) => names.has(target)));
  };

  for (const comment of commentsIn(text)) {
    const cut = sections.find(({ end }) => comment.at < end && end < comment.end);
    if (cut !== undefined && comment.text.startsWith('/*') && !isBlank(text.slice(comment.end)))
      refuse(cut.end, 'this marker is inside a comment', 'Move it out of the comment, or remove it.');
    const likeness = likenessOf(comment);
    if (likeness === null) continue;
    const { direction, form } = likeness;
    const shown = `"${comment.text.replace(/\s+/g, ' ').trim().slice(0, 60)}"`;
    if (!sections.some(({ at, end }) => at <= comment.end && comment.end <= end)) {
      const next = sections.find(({ at }) => at > comment.end)?.at;
      if (direction === 'up' && !isBlank(text.slice(comment.end, next)))
        refuse(
          comment.at,
          `the statements after ${shown} are in the down part, so they would not run`,
          `Move them above the line "${down}", or reword the comment.`,
        );
      const isSecondDown = /^--\s*down\s*$/i.test(comment.text) && !/^\W*down/i.test(text.slice(upEnd));
      if (format.name === 'plain' && isSecondDown && !isBlank(text.slice(upEnd, comment.at)))
        refuse(upEnd, `the down part begins either here or at ${shown}`, 'Reword one of the two comments.');
      lastUp = null;
      continue;
    }
    const doubt = `it is unclear whether the statements after ${shown} belong to the migration, or undo it`;
    if (mayEndUpPart(comment, likeness))
      refuse(comment.at, doubt, `${ifUndoing} Otherwise reword the comment.`);
    if (direction !== 'up') continue;
    lastUp = comment;
    if (form !== 'annotation') continue;
    if (HAS_SQL.test(comment.text))
      refuse(comment.at, "a statement on a marker's line would not run", 'Move it to the next line.');
    // Without its marker, the folder of a tool would get the journal of plain files.
    const isOfTool = format.name === 'plain' && /^--\s*(?:\+goose|migrate:)/.test(text.slice(upEnd));
    const advice = 'Write "-- migrate:up" or "-- +goose Up". If a volume has the file, pass --format plain.';
    if (isOfTool && !UP_OF_A_TOOL.test(comment.text)) refuse(comment.at, `${shown} is not a marker`, advice);
  }

  // dbmate requires the marker, but its early releases did not.
  if (format.name !== 'dbmate' || upEnd < text.length) return notices;
  const effects = effectsOf(upSql(0));
  const last = effects.at(-1);
  if (last?.verb === 'DROP' && undoes(last, effects) && reverses([last], effects.slice(0, -1)))
    refuse(
      text.lastIndexOf(last.sql),
      `the file drops what it has created, and lacks the line "${down}"`,
      'Put that line before the statements that undo the migration, or at the end.',
    );
  return notices;
}

function likenessOf({ text, isBetweenStatements }: Comment): Likeness | null {
  if (DOWN_OF_A_TOOL.test(text)) return { direction: 'down', form: 'annotation' };
  // Split at its apostrophe, "don't" would resemble "down".
  const words = wordsOf(
    text
      .replace(/n['’]t\b/gi, 'nt')
      .replace(/roll (?:\w+ )?back/i, 'rollback')
      .replace(/(migrate|goose)(up|down)/i, '$1 $2'),
  );
  const [first = '', second = ''] = words;
  const isUp = (word: string): boolean => /^(?:ups?|upgrade)$/.test(word);
  const isTool = (word: string): boolean => TOOLS.some((tool) => resembles(word, tool));
  const hasSign = /^\W*(?:\+\s*\w|\w+:\w)/.test(text);
  const isShort = words.length === 2 || words[2] === 'transaction';
  if (isTool(first) ? hasSign || isShort : hasSign && isShort && isBetweenStatements) {
    if (mayMeanDown(second)) return { direction: 'down', form: 'annotation' };
    if (isUp(second) || (hasSign && resembles(second, 'up'))) return { direction: 'up', form: 'annotation' };
  }
  if (/^--\s*(?:\+goose|\+migrate\s|migrate:\w*\s*$)/i.test(text))
    return OTHER_ANNOTATION.test(words.slice(1).join(''))
      ? null
      : { direction: 'unknown', form: 'annotation' };
  if (!isBetweenStatements) return null;
  const core = words.filter((word) => !FILLER.test(word) && !isTool(word));
  if (core.length === 0) return null;
  if (core.every(isUp)) return { direction: 'up', form: 'heading' };
  if (TOOLS.some((tool) => resembles(words.join(''), `${tool}down`)))
    return { direction: 'down', form: 'annotation' };
  if (core.every(mayMeanDown) && !/^\W*(?:[a-z].*\.$|[Tt]ear)/.test(text))
    return { direction: 'down', form: 'heading' };
  const namesUndoing = core.some((word) => /^(?:undo|revert|rollback|downgrade)$/.test(word));
  return namesUndoing || core.slice(0, 3).some(mayMeanDown) || resembles(core.join(''), 'down')
    ? { direction: 'down', form: 'sentence' }
    : null;
}
