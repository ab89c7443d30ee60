/** The `now ▾` menu in the header, which selects a point in time. */
import { useState } from 'preact/hooks';
import { admin } from '../api/admin.ts';
import { MenuItem } from '../design/controls.tsx';
import { Icon } from '../design/icon.tsx';
import { Popover } from '../design/popover.tsx';
import { ErrorNotice } from '../design/error-notice.tsx';
import { useRequest } from '../state/use-request.ts';
import { hasQuorum } from '../state/cluster.ts';
import { agoText, look, stamps, timeText } from '../state/point-in-time.ts';
import { go, place } from '../state/place.ts';
import { useStore } from '../state/store.ts';
import { NO_PAST } from './gate.tsx';
import { Known } from './known.tsx';

const WHILES = [
  ['-1m', 'A minute ago'],
  ['-15m', '15 minutes ago'],
  ['-1h', 'An hour ago'],
  ['-1d', 'This time yesterday'],
] as const;

export function PointInTimePicker() {
  const { volume, pointInTime } = useStore(place);
  const stamp = useStore(stamps).get(`${volume}@${pointInTime}`);
  const isPastOff = !useStore(hasQuorum);
  const shown = pointInTime === null ? 'now' : stamp == null ? pointInTime : timeText(stamp);
  return (
    <Popover
      buttonClass={`moment ${pointInTime === null ? '' : 'past'}`}
      hint={pointInTime === null ? 'Show another point in time' : `${pointInTime} of ${volume}, read-only`}
      label={
        <>
          <Icon name="clock" />
          <span>{shown}</span>
          <Icon name="down" />
        </>
      }
    >
      {(close) =>
        isPastOff ? <p class="side-note">{NO_PAST}</p> : <PointsInTime volume={volume} close={close} />
      }
    </Popover>
  );
}

function PointsInTime({ volume, close }: { readonly volume: string; readonly close: () => void }) {
  const [typed, setTyped] = useState('');
  const [error, setError] = useState<unknown>(null);
  const snapshots = useRequest(() => admin.snapshots(volume), [volume]);
  const goTo = async (at: string): Promise<void> => {
    setError(null);
    try {
      await look(volume, at);
      close();
    } catch (failure) {
      setError(failure);
    }
  };
  return (
    <div class="moments">
      <form
        class="row"
        onSubmit={(event) => {
          event.preventDefault();
          if (typed.trim() !== '') void goTo(typed.trim());
        }}
      >
        <input
          class="field fills"
          autofocus
          aria-label="Point in time"
          title="A time without a zone is your local time"
          placeholder="-2h30m, 2026-11-21 10:00, lsn:42"
          spellcheck={false}
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
        <button type="submit" class="button">
          View
        </button>
      </form>
      {error !== null && <ErrorNotice error={error} />}
      <MenuItem
        onClick={() => {
          go({ ...place.value, pointInTime: null });
          close();
        }}
      >
        <b>Now</b>
      </MenuItem>
      {WHILES.map(([at, label]) => (
        <MenuItem key={at} onClick={() => goTo(at)}>
          <span>{label}</span>
          <code>{at}</code>
        </MenuItem>
      ))}
      <Known request={snapshots} what="The list of snapshots">
        {(listed) =>
          listed.map(({ name, committedAtMicros }) => (
            <MenuItem key={name} onClick={() => goTo(name)}>
              <span>{name}</span>
              <span>
                {committedAtMicros === null ? 'snapshot' : `snapshot, ${agoText(committedAtMicros)}`}
              </span>
            </MenuItem>
          ))
        }
      </Known>
      <MenuItem
        onClick={() => {
          go({ screen: 'history' });
          close();
        }}
      >
        <span>Choose on the time axis</span>
      </MenuItem>
    </div>
  );
}
