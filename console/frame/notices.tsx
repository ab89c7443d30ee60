/** Shows running actions, and notices about recent events, at the edge of the page. */
import { Button } from '../design/controls.tsx';
import { Icon } from '../design/icon.tsx';
import { Progress } from '../design/progress.tsx';
import { Prose } from '../design/prose.tsx';
import { dismiss, notices } from '../state/notices.ts';
import { useStore } from '../state/store.ts';
import { running, watchedKeys } from '../state/work.ts';

export function Notices() {
  const shown = useStore(notices);
  const watched = useStore(watchedKeys);
  const unwatched = [...useStore(running)].filter(([key]) => !watched.includes(key));
  return (
    <div class="notices" aria-live="polite">
      {shown.map(({ id, kind, text, detail, actions }) => (
        <div key={id} class={`notice ${kind}`}>
          <div class="row">
            <p class="fills">
              <Prose text={text} />
            </p>
            <Button look="plain icon" aria-label="Dismiss" onClick={() => dismiss(id)}>
              <Icon name="close" />
            </Button>
          </div>
          {detail !== null && (
            <p>
              <Prose text={detail} />
            </p>
          )}
          {actions.length > 0 && (
            <div class="row wraps">
              {actions.map(({ label, run }) => (
                <Button key={label} onClick={run}>
                  {label}
                </Button>
              ))}
            </div>
          )}
        </div>
      ))}
      {unwatched.map(([key, action]) => (
        <div key={key} class="notice running">
          <Progress of={action} />
        </div>
      ))}
    </div>
  );
}
