/** The header of every screen: the volume, the point in time, the screen tabs and the health status. */
import { useState } from 'preact/hooks';
import { Button } from '../design/controls.tsx';
import { Icon } from '../design/icon.tsx';
import { openAction } from '../state/actions.ts';
import { heartbeat } from '../state/cluster.ts';
import { healthOf } from '../state/health.ts';
import { formatPlace, place, placeWith, SCREENS, type Screen } from '../state/place.ts';
import { useRights } from '../state/rights.ts';
import { session } from '../state/session.ts';
import { useStore } from '../state/store.ts';
import { PointInTimePicker } from './point-in-time-picker.tsx';
import { SignOut } from './sign-in.tsx';
import './head.css';

export const TITLES: Readonly<Record<Screen, string>> = {
  data: 'Data',
  sql: 'SQL',
  history: 'History',
  cluster: 'Cluster',
  insights: 'Insights',
  volumes: 'Volumes',
};

interface HeadProps {
  readonly onVolumes: () => void;
  readonly onSearch: () => void;
}

export function Head({ onVolumes, onSearch }: HeadProps) {
  const here = useStore(place);
  const rights = useRights();
  const mayRead = rights.has('read', here.volume);
  const user = useStore(session);
  const [isLeaving, setLeaving] = useState(false);
  return (
    <header class="head">
      <button type="button" class="volume-choice" onClick={onVolumes} title="Volumes">
        <span class="mark">
          <Icon name="tide" />
        </span>
        <b>{here.volume}</b>
        <Icon name="down" />
      </button>
      <PointInTimePicker />
      <nav class="screens" aria-label="Screens">
        {SCREENS.map((screen) => (
          <a
            key={screen}
            href={formatPlace(placeWith({ screen }))}
            aria-current={screen === here.screen ? 'page' : undefined}
          >
            {TITLES[screen]}
          </a>
        ))}
      </nav>
      {mayRead && !rights.has('write', here.volume) && (
        <span class="badge" title="Your token can read this volume, but cannot write to it">
          Read-only
        </span>
      )}
      {mayRead ? <HealthMark /> : <span class="health" />}
      {mayRead && (
        <Button look="connect" onClick={() => openAction({ kind: 'connect' })}>
          Connect
        </Button>
      )}
      <Button look="search" onClick={onSearch} aria-label="Find" aria-keyshortcuts="Control+K Meta+K">
        <Icon name="search" />
        <span>Find</span>
        <kbd>Ctrl K</kbd>
      </Button>
      {user.kind === 'open' && user.hasToken && (
        <Button
          look="plain icon"
          aria-label="Sign out"
          title={`Sign out ${user.name}`}
          onClick={() => setLeaving(true)}
        >
          <Icon name="leave" />
        </Button>
      )}
      {isLeaving && <SignOut onClose={() => setLeaving(false)} />}
    </header>
  );
}

function HealthMark() {
  const beat = useStore(heartbeat);
  const { volume } = useStore(place);
  if (beat === null || beat.volume !== volume) return <span class="health" />;
  const href = formatPlace(placeWith({ screen: 'cluster' }));
  if (beat.error !== null) {
    return (
      <a class="health state stopped silent" href={href} title={beat.error.message}>
        <span>No response</span>
      </a>
    );
  }
  if (beat.liveStatus === null) return <span class="health" />;
  const { kind, text, hasQuorum } = healthOf(beat.liveStatus);
  const short = {
    good: 'Safe',
    worn: 'Degraded',
    missing: 'No volume',
    stopped: hasQuorum ? 'No writes' : 'No quorum',
  }[kind];
  return (
    <a class={`health state ${kind}`} href={href} title={text}>
      <span>{short}</span>
    </a>
  );
}
