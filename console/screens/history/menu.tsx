/** A menu of actions. A long menu has a filter field. */
import { useState } from 'preact/hooks';
import { MenuItem } from '../../design/controls.tsx';
import { Popover } from '../../design/popover.tsx';
import { type Action, openAction } from '../../state/actions.ts';

const MAX_SHOWN = 8;

interface MenuProps {
  readonly label: string;
  readonly choices: readonly (readonly [name: string, action: Action])[];
}

export function Menu({ label, choices }: MenuProps) {
  const [wanted, setWanted] = useState('');
  const shown = choices.filter(([name]) => name.includes(wanted.trim().toLowerCase())).slice(0, MAX_SHOWN);
  return (
    <Popover label={label}>
      {(close) => (
        <>
          {choices.length > MAX_SHOWN && (
            <input
              class="field"
              type="search"
              aria-label="Filter"
              placeholder={`Filter ${choices.length}`}
              value={wanted}
              onInput={(event) => setWanted(event.currentTarget.value)}
            />
          )}
          {shown.map(([name, action]) => (
            <MenuItem
              key={name}
              onClick={() => {
                close();
                openAction(action);
              }}
            >
              <span>{name}</span>
            </MenuItem>
          ))}
        </>
      )}
    </Popover>
  );
}
