/** A button that opens a menu or a short form below it. Escape or a click elsewhere closes it. */
import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';

interface PopoverProps {
  readonly label: ComponentChildren;
  readonly hint?: string;
  readonly buttonClass?: string;
  /** Renders the content, only while the popover is open. */
  readonly children: (close: () => void) => ComponentChildren;
}

const EDGE_PX = 8;

export function Popover({ label, hint, buttonClass = 'button', children }: PopoverProps) {
  const id = useId();
  const button = useRef<HTMLButtonElement>(null);
  const panel = useRef<HTMLDivElement>(null);
  const [isOpen, setOpen] = useState(false);
  const place = (): void => {
    const [below, box] = [button.current, panel.current];
    if (below === null || box === null) return;
    const { left, bottom } = below.getBoundingClientRect();
    const room = document.documentElement.clientWidth - box.offsetWidth - EDGE_PX;
    box.style.left = `${Math.max(EDGE_PX, Math.min(left, room))}px`;
    box.style.top = `${Math.max(EDGE_PX, Math.min(bottom + 4, innerHeight - box.offsetHeight - EDGE_PX))}px`;
  };
  useLayoutEffect(() => {
    if (!isOpen) return;
    place();
    panel.current?.querySelector<HTMLElement>('input, select, button')?.focus();
  }, [isOpen]);
  return (
    <>
      <button ref={button} type="button" class={buttonClass} popovertarget={id} title={hint}>
        {label}
      </button>
      <div
        ref={panel}
        id={id}
        popover="auto"
        class="popover"
        onToggle={(event) => setOpen((event as ToggleEvent).newState === 'open')}
      >
        {isOpen && children(() => panel.current?.hidePopover())}
      </div>
    </>
  );
}
