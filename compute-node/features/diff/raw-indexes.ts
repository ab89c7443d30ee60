/** Keeps the bytes of a clone's raw indexes (engine/sql/raw-indexes.ts) out of a diff. */
import { TidemarkError } from '../../../src/base/errors.ts';
import { rawColumnOf, whyHidden } from '../../engine/sql/raw-indexes.ts';
import type { ComputeContext } from '../../timelines/context.ts';
import { readCloneOrigin } from '../../timelines/origin.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { DiffEvent } from './diff.ts';
import type { Row } from './side.ts';

const HIDDEN_VALUE = '(hidden in a clone)';

/** Returns true if a side is a clone, unless the other side is its source, which the client may then read too. */
export async function mustHideRawIndexes(
  { directory }: ComputeContext,
  left: ResolvedPoint,
  right: ResolvedPoint,
): Promise<boolean> {
  const hides = async (side: ResolvedPoint, other: ResolvedPoint): Promise<boolean> => {
    const origin = await readCloneOrigin(directory, side.manifest);
    return origin !== null && origin.parent !== other.manifest.volume;
  };
  return (await Promise.all([hides(left, right), hides(right, left)])).includes(true);
}

/** Replaces the bytes of raw indexes with a text. If `needsValues`, it rejects with UNSUPPORTED instead. */
export async function* withoutRawIndexes(
  events: AsyncIterable<DiffEvent>,
  needsValues: boolean,
): AsyncGenerator<DiffEvent> {
  for await (const event of events) {
    const isShadow = event.kind === 'row' && event.table.shapes.some((shape) => shape?.isShadow);
    const column = isShadow ? rawColumnOf(event.table.name) : null;
    if (event.kind !== 'row' || column === null) {
      yield event;
      continue;
    }
    const { table, change } = event;
    if (needsValues) {
      throw new TidemarkError('UNSUPPORTED', whyHidden(table.name), {
        nextStep:
          'Compare the clone with its source, choose another table with --table, or use `tidemark merge`.',
      });
    }
    const hidden = (row: Row, names: readonly string[]): Row =>
      row.map((value, at) => (names[at] === column ? HIDDEN_VALUE : value));
    yield {
      ...event,
      change: {
        ...change,
        key: hidden(change.key, table.keyColumns),
        before: change.before && hidden(change.before, table.columns),
        after: change.after && hidden(change.after, table.columns),
      },
    };
  }
}
