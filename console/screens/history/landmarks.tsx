/** Lists the points in time to return to: snapshots, and the states before backtracks. */
import { Button } from '../../design/controls.tsx';
import { openAction } from '../../state/actions.ts';
import { timeText } from '../../state/point-in-time.ts';
import { formatPlace, placeWith } from '../../state/place.ts';
import { backtracksIn, type Past } from './past.ts';

interface LandmarksProps {
  readonly volume: string;
  readonly past: Past;
  readonly mayBranch: boolean;
}

export function Landmarks({ volume, past, mayBranch }: LandmarksProps) {
  const backtracks = backtracksIn(past.timeline).filter(({ leftLsn }) => leftLsn >= past.window.floorLsn);
  const count = past.snapshots.length + backtracks.length;
  if (count === 0) return null;
  const linkTo = (pointInTime: string): string => formatPlace(placeWith({ pointInTime, screen: 'data' }));
  return (
    <details class="landmarks">
      <summary>
        Snapshots and backtracks <span class="soft number">{count}</span>
      </summary>
      <ul>
        {past.snapshots.map(({ name, committedAtMicros, isOfEarlierVolume }) => (
          <li key={name} class="row wraps">
            <a href={linkTo(name)}>{name}</a>
            <span class="soft">{committedAtMicros !== null && timeText(committedAtMicros)}</span>
            {isOfEarlierVolume && <span class="soft">from before a reset or a switch</span>}
            {mayBranch &&
              (isOfEarlierVolume ? (
                <Button onClick={() => openAction({ kind: 'clone', volume, at: name })}>Clone</Button>
              ) : (
                <Button onClick={() => openAction({ kind: 'backtrack', volume, to: name })}>Backtrack</Button>
              ))}
            {mayBranch && (
              <Button onClick={() => openAction({ kind: 'drop-snapshot', volume, name })}>Drop</Button>
            )}
          </li>
        ))}
        {backtracks.map(({ micros, leftLsn }) => (
          <li key={leftLsn} class="row wraps">
            <a href={linkTo(`lsn:${leftLsn}`)}>Before the backtrack</a>
            <span class="soft">{timeText(micros)}</span>
            {mayBranch && (
              <Button
                onClick={() =>
                  openAction({ kind: 'backtrack', volume, to: `lsn:${leftLsn}`, isForward: true })
                }
              >
                Go forward
              </Button>
            )}
          </li>
        ))}
      </ul>
    </details>
  );
}
