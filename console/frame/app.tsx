/** The page: the header, the volume list, and the screen that the URL selects. */
import type { ComponentType } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { Button } from '../design/controls.tsx';
import { Icon } from '../design/icon.tsx';
import { ErrorNotice } from '../design/error-notice.tsx';
import { DataScreen } from '../screens/data/data-screen.tsx';
import { editedTables } from '../screens/data/pending-edits.ts';
import { usePoll } from '../state/use-request.ts';
import { action } from '../state/actions.ts';
import { readOnlyReasonOf, refreshVolumes, fetchLiveStatus, volumes } from '../state/cluster.ts';
import { isSettled, settleAddress, stamps, timeText } from '../state/point-in-time.ts';
import { notifyFailure } from '../state/notices.ts';
import { go, type Place, place, type Screen } from '../state/place.ts';
import { useRights } from '../state/rights.ts';
import { isUnnamed, ownerOf, session, tokenQuestion } from '../state/session.ts';
import { useStore } from '../state/store.ts';
import { hasUnstoredText } from '../state/typed.ts';
import { running } from '../state/work.ts';
import { Finder } from './finder.tsx';
import { Gate, Outage } from './gate.tsx';
import { Head } from './head.tsx';
import { lazy } from './lazy.tsx';
import { Notices } from './notices.tsx';
import { Side } from './side.tsx';
import { SignIn } from './sign-in.tsx';
import './app.css';

const LIVE_STATUS_MS = 1_000;
/** The list is also refreshed for another volume, and when the window regains focus. */
const VOLUMES_MS = 5_000;

interface ScreenProps {
  readonly here: Place;
}

/** All screens except Data are loaded on demand. */
const SCREENS: Readonly<Record<Screen, ComponentType<ScreenProps>>> = {
  data: DataScreen,
  sql: lazy(async () => (await import('../screens/sql/sql-screen.tsx')).SqlScreen),
  history: lazy(async () => (await import('../screens/history/history-screen.tsx')).HistoryScreen),
  cluster: lazy(async () => (await import('../screens/cluster/cluster-screen.tsx')).ClusterScreen),
  insights: lazy(async () => (await import('../screens/insights/insights-screen.tsx')).InsightsScreen),
  volumes: lazy(async () => (await import('../screens/volumes/volumes-screen.tsx')).VolumesScreen),
};

const ActionDialogs = lazy(async () => (await import('../actions/action-dialogs.tsx')).ActionDialogs);

export function App() {
  const state = useStore(session);
  const question = useStore(tokenQuestion);
  useLayoutEffect(() => {
    addEventListener('beforeunload', (event) => {
      if (running.value.size > 0 || hasUnstoredText() || needsRenewal()) event.preventDefault();
    });
  }, []);
  return (
    <>
      {state.kind === 'open' ? <Console key={state.id} /> : question === null && <Connecting {...state} />}
      {question !== null && <SignIn refusal={question.error} />}
    </>
  );
}

/** After a reload, no other token can claim the edits of one that has no subject. */
function needsRenewal(): boolean {
  return tokenQuestion.value !== null && isUnnamed(ownerOf()) && editedTables().length > 0;
}

function Connecting({ error }: { readonly error: Error | null }) {
  if (error === null) return <p class="waiting">Connecting to the compute node…</p>;
  return (
    <div class="empty">
      <ErrorNotice error={error} />
    </div>
  );
}

function Console() {
  const here = useStore(place);
  const isAsked = useStore(action) !== null;
  const [isFinding, setFinding] = useState(false);
  /** The sidebar is shown in wide windows and hidden in narrow ones. This flag inverts that. */
  const [isSideToggled, setSideToggled] = useState(false);
  usePoll(refreshVolumes, VOLUMES_MS, [here.volume]);
  const mayRead = useRights().has('read', here.volume);
  usePoll(async () => mayRead && fetchLiveStatus(here.volume), LIVE_STATUS_MS, [here.volume]);
  useLayoutEffect(() => {
    settleAddress().catch((error) => {
      notifyFailure(error);
      go({ ...place.value, pointInTime: null }, { isReplacing: true });
    });
  }, [here.volume, here.pointInTime]);
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      if (event.key.toLowerCase() !== 'k' || !(event.ctrlKey || event.metaKey)) return;
      event.preventDefault();
      setFinding((before) => !before);
    };
    addEventListener('keydown', onKey);
    addEventListener('focus', refreshVolumes);
    return () => {
      removeEventListener('keydown', onKey);
      removeEventListener('focus', refreshVolumes);
    };
  }, []);
  useLayoutEffect(() => {
    document.title = `${here.volume} · Tidemark`;
  }, [here.volume]);
  const Screen = SCREENS[here.screen];
  return (
    <div class={`console ${isSideToggled ? 'side-toggled' : ''}`}>
      <Button look="skip" onClick={() => document.querySelector('main')?.focus()}>
        Skip to content
      </Button>
      <Head onVolumes={() => setSideToggled((before) => !before)} onSearch={() => setFinding(true)} />
      <Side onChosen={() => setSideToggled((before) => before && !isNarrow())} />
      {isSideToggled && (
        <button
          type="button"
          class="side-shade"
          aria-label="Close the volume list"
          onClick={() => setSideToggled(false)}
        />
      )}
      <main tabIndex={-1} class={here.pointInTime === null ? '' : 'past'}>
        <Outage />
        {here.pointInTime === null ? <ReadOnlyNote here={here} /> : <PastNote here={here} />}
        <Gate here={here}>
          {/* Until the point in time is resolved to an LSN, two requests could see different states. */}
          {isSettled(here.pointInTime) && <Screen key={here.volume} here={here} />}
        </Gate>
      </main>
      <Notices />
      {isFinding && <Finder onClose={() => setFinding(false)} />}
      {isAsked && <ActionDialogs />}
    </div>
  );
}

/** The breakpoint must match app.css. */
function isNarrow(): boolean {
  return matchMedia('(max-width: 900px)').matches;
}

function ReadOnlyNote({ here }: ScreenProps) {
  useStore(volumes);
  const reason = readOnlyReasonOf(here.volume);
  if (reason === null) return null;
  return (
    <p class="past-note">
      <span>
        <b>{here.volume}</b> is read-only, because it {reason}.
      </span>
    </p>
  );
}

function PastNote({ here }: ScreenProps) {
  const stamp = useStore(stamps).get(`${here.volume}@${here.pointInTime}`);
  return (
    <p class="past-note">
      <Icon name="clock" />
      <span>
        <b>{here.volume}</b> as it was{stamp == null ? ` at ${here.pointInTime}` : `, ${timeText(stamp)}`}.{' '}
        {here.screen === 'cluster' || here.screen === 'volumes'
          ? 'The cluster is shown as it is now.'
          : 'Read-only.'}
      </span>
      <button type="button" class="button text" onClick={() => go({ ...here, pointInTime: null })}>
        Back to now
      </button>
    </p>
  );
}
