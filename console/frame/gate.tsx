/** Why a screen cannot be shown, or not in full: the token's roles, no quorum, no compute node. */
import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { hasQuorum, heartbeat, volumes } from '../state/cluster.ts';
import { healthOf } from '../state/health.ts';
import { sentence } from '../state/notices.ts';
import { formatPlace, go, type Place, place, placeWith } from '../state/place.ts';
import { useRights } from '../state/rights.ts';
import { useStore } from '../state/store.ts';

export const NO_PAST =
  'Finding a moment takes a quorum of storage nodes. The past can be read and compared again when they are back.';

export function Gate({ here, children }: { readonly here: Place; readonly children: ComponentChildren }) {
  const mayRead = useRights().has('read', here.volume);
  const isPastOff = !useStore(hasQuorum);
  const known = useStore(volumes)?.all ?? [];
  const other = known.some(({ name }) => name === here.volume) ? undefined : known[0]?.name;
  useEffect(() => {
    // An address that names no volume means any that the token opens.
    if (other !== undefined && location.hash === '') go({ volume: other }, { isReplacing: true });
  }, [other]);
  if (!mayRead) {
    return (
      <div class="empty">
        <h2>Your token may not read {here.volume}</h2>
        <p>Choose one of its volumes, or reload the page to give another token.</p>
      </div>
    );
  }
  const readsPast = here.moment !== null && (here.screen === 'data' || here.screen === 'sql');
  if (isPastOff && (here.screen === 'history' || readsPast)) {
    return (
      <div class="empty">
        <h2>The past is out of reach</h2>
        <p>{NO_PAST}</p>
      </div>
    );
  }
  return <>{children}</>;
}

/** Above every screen but Cluster, which says it at length. */
export function Outage() {
  const beat = useStore(heartbeat);
  const { volume, screen } = useStore(place);
  const mayRead = useRights().has('read', volume);
  if (beat?.volume !== volume || screen === 'cluster' || !mayRead) return null;
  const health = beat.pulse && healthOf(beat.pulse);
  const why = beat.error?.message ?? (health?.kind === 'stopped' ? health.text : null);
  if (why === null) return null;
  return (
    <p class="outage" role="status">
      <b>{sentence(why)}</b> {health?.hasQuorum === false && 'Editing, the past and comparisons are off. '}
      {health !== null && <a href={formatPlace(placeWith({ screen: 'cluster' }))}>See why</a>}
    </p>
  );
}
