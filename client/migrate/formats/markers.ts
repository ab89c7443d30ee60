/**
 * Accounts for the comments that resemble a marker, in every format.
 *
 * A format's own markers decide which sections of a file run. A comment that would decide otherwise if it were a
 * marker makes the file unclear. It may be mistyped, or belong to another tool.
 */
import { isBlank } from '../../../compute-node/engine/sql/api.ts';
import { type Comment, commentsIn } from './comments.ts';
import { destroys, effectsOf, undoes } from './effects.ts';
import { FileError, toRunAnyway } from './errors.ts';
import type { Format, Migration, Section } from './format.ts';
import { mayMeanDown, resembles, wordsOf } from './names.ts';
import { linesBetween } from './source-file.ts';

/** The markers of sql-migrate, goose, dbmate, Play, MyBatis and tern. */
export const DOWN_OF_A_TOOL =
  /^--[-\s]*(?:(?:\+migrate\s+|\+goose\s+|migrate:)down\b|!downs\b|\/\/\s*@undo\b|create above \/ drop below)/i;
const UP_OF_A_TOOL = /^--[-\s]*(?:\+migrate\s+|\+goose\s+|migrate:)up\b/i;
const OTHER_ANNOTATION = /^(?:statement(?:begin|end)|notransaction|envsub(?:on|off))/;
const TOOLS = ['migrate', 'goose', 'dbmate'];
const FILLER =
  /^(?:migrations?|script|section|part|steps?|sql|statements?|begin|start|here|below|changes|notransaction|\d+)$/;
const HAS_SQL =
  /\b(?:(?:CREATE|ALTER|DROP) (?:TABLE|INDEX|UNIQUE|VIEW|TRIGGER)|INSERT INTO|DELETE FROM|UPDATE \S+ SET)\b.*;/i;
const NEXT_COMMENT_IS_SQL = /^\s*(?:--|\/\*)\s*(?:CREATE|ALTER|DROP|INSERT|DELETE|UPDATE)\b.*;/i;

interface Likeness {
  readonly direction: 'up' | 'down' | 'unknown';
  /** Examples are `-- migrate: down`, `-- == Down ==` and `-- Undo the change above`. */
  readonly form: 'annotation' | 'heading' | 'sentence';
}

/** Throws a FileError if the file may be meant to run other sections than these. */
export function checkMarkers(format: Format, { name, file }: Migration, sections: readonly Section[]): void {
  const { path, text } = file;
  const refuse = (at: number, reason: string, advice: string): never => {
    const place = { file: path, line: 1 + linesBetween(text, 0, at) };
    throw new FileError('MIGRATION_REFUSED', place, reason, `${advice} ${toRunAnyway(name)}`);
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
  let lastUp: Comment | null = null;

  const mayEndUpPart = (comment: Comment, { direction, form }: Likeness): boolean => {
    if (form !== 'annotation' && hasDownPart) return false;
    if (direction === 'up' && (lastUp === null || isBlank(upSql(lastUp.end, comment.at)))) return false;
    const after = upSql(comment.end);
    if (isBlank(after.replace(/\b(?:COMMIT|END|PRAGMA)\b[^;\n]*;/gi, ''))) return false;
    if (form === 'annotation') return true;
    const before = upSql(0, comment.at);
    if (isBlank(before))
      return (
        form === 'heading' &&
        format.name === 'plain' &&
        comment.text.startsWith('--') &&
        !NEXT_COMMENT_IS_SQL.test(after)
      );
    if (form === 'heading' && !NEXT_COMMENT_IS_SQL.test(after)) return true;
    const awaitsDown = format.name === 'plain' && lastUp !== null;
    if (awaitsDown && /^\W*(?:down|undo|rollback)\b/i.test(comment.text)) return true;
    const [next] = effectsOf(after);
    const isTitle = /^\W*(?:down|undo|rollback)(?: (?:migration|script|section|sql)\b|\s*[:(]| -)/i.test(
      comment.text,
    );
    if (isTitle && form === 'sentence' && next !== undefined && (destroys(next) || next.verb === 'ALTER'))
      return true;
    return undoes(next, effectsOf(before));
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
    if (mayEndUpPart(comment, likeness))
      refuse(
        comment.at,
        `it is unclear whether the statements after ${shown} belong to the migration, or undo it`,
        `${ifUndoing} Otherwise correct or reword the comment.`,
      );
    if (direction !== 'up') continue;
    lastUp = comment;
    if (form !== 'annotation') continue;
    if (HAS_SQL.test(comment.text))
      refuse(comment.at, "a statement on a marker's line would not run", 'Move it to the next line.');
    // Without its marker, the folder of a tool would get the journal of plain files.
    if (
      format.name === 'plain' &&
      !UP_OF_A_TOOL.test(comment.text) &&
      /^--\s*(?:\+goose|migrate:)/.test(text.slice(upEnd))
    )
      refuse(
        comment.at,
        `${shown} is not a marker`,
        'Write "-- migrate:up" for dbmate, or "-- +goose Up" for goose.',
      );
  }

  // dbmate requires the marker, but its early releases did not.
  if (format.name !== 'dbmate' || upEnd < text.length) return;
  const effects = effectsOf(upSql(0));
  const last = effects.at(-1);
  if (last?.verb === 'DROP' && undoes(last, effects))
    refuse(
      text.lastIndexOf(last.sql),
      `the file drops what it has created, and lacks the line "${down}"`,
      'Put that line before the statements that undo the migration, or at the end.',
    );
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
  if (
    core.every(mayMeanDown) ||
    resembles(words.join(''), 'migratedown') ||
    resembles(words.join(''), 'goosedown')
  )
    return { direction: 'down', form: 'heading' };
  const namesUndoing = core.some((word) => /^(?:undo|revert|rollback|downgrade)$/.test(word));
  return namesUndoing || core.slice(0, 3).some(mayMeanDown) || resembles(core.join(''), 'down')
    ? { direction: 'down', form: 'sentence' }
    : null;
}
