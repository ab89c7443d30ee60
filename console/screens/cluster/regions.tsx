/** Lists the volumes that are replicated between regions, with one line for each secondary region. */
import type { GlobalStatus, SecondaryStatus } from '../../../compute-node/features/global/api.ts';
import { Prose } from '../../design/prose.tsx';
import { sentence } from '../../state/notices.ts';

export function Regions({ statuses }: { readonly statuses: readonly GlobalStatus[] }) {
  if (statuses.length === 0) return null;
  return (
    <section class="regions" aria-label="Regions">
      <h2>Regions</h2>
      <ul class="lines">
        {statuses.flatMap((status) =>
          status.secondaries.map((secondary) => (
            <li key={`${status.name} ${secondary.region}`}>
              <b class={`state ${toneOf(secondary)}`}>{status.name}</b>
              <span>{rolesText(status, secondary)}</span>
              <span class="number">
                {secondary.state}, {secondary.lastContactMs === null && 'at least '}
                {secondary.lagMs.toLocaleString('en')} ms behind
              </span>
              <span class="soft fills">
                <Prose text={noteText(secondary)} />
              </span>
            </li>
          )),
        )}
        {statuses
          .filter(({ role, tail }) => role === 'primary' && tail !== null)
          .map((status) => (
            <li key={status.name}>
              <b class="state worn">{status.name}</b>
              <span class="soft fills">{tailText(status)}</span>
            </li>
          ))}
      </ul>
    </section>
  );
}

function toneOf({ state, isBlocked }: SecondaryStatus): string {
  if (isBlocked || state === 'stale') return 'stopped';
  return state === 'replicating' ? 'good' : 'worn';
}

function rolesText({ role, region, otherRegion }: GlobalStatus, secondary: SecondaryStatus): string {
  const named = (one: string): string => (one === region ? `${one} (here)` : one);
  return `primary ${named(role === 'primary' ? region : otherRegion)}, secondary ${named(secondary.region)}`;
}

function tailText({ region, tail }: SecondaryStatus): string | false {
  return tail !== null && `Region ${region} has kept unreplicated commits in the snapshot ${tail.snapshot}.`;
}

function noteText(secondary: SecondaryStatus): string {
  const { isBlocked, isDiverged, problem } = secondary;
  return [
    isBlocked && 'Writes are stopped by --max-lag.',
    problem !== null && sentence(problem),
    isDiverged &&
      'The copy may hold commits that the primary region lacks. Clone or export it before you drop it.',
    tailText(secondary),
  ]
    .filter((note) => note !== false)
    .join(' ');
}
