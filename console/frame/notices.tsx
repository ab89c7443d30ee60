/** Shows notices about recent events at the edge of the page. */
import { Icon } from '../design/icon.tsx';
import { dismiss, notices } from '../state/notices.ts';
import { useStore } from '../state/store.ts';

export function Notices() {
  const shown = useStore(notices);
  return (
    <div class="notices" aria-live="polite">
      {shown.map(({ id, kind, text, detail, actions }) => (
        <div key={id} class={`notice ${kind}`}>
          <div class="row">
            <p class="fills">{text}</p>
            <button type="button" class="button plain icon" aria-label="Dismiss" onClick={() => dismiss(id)}>
              <Icon name="close" />
            </button>
          </div>
          {detail !== null && <p>{detail}</p>}
          {actions.length > 0 && (
            <div class="row">
              {actions.map(({ label, run }) => (
                <button key={label} type="button" class="button" onClick={run}>
                  {label}
                </button>
              ))}
            </div>
          )}
        </div>
      ))}
    </div>
  );
}
