/** Modal dialogs. The browser keeps the focus inside them, and Escape closes them. */
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useId, useRef, useState } from 'preact/hooks';
import { Command } from './command.tsx';
import { Icon } from './icon.tsx';
import { ErrorNotice } from './error-notice.tsx';

interface DialogProps {
  readonly title: string;
  readonly onClose: () => void;
  readonly isWide?: boolean;
  readonly footer?: ComponentChildren;
  readonly children: ComponentChildren;
}

export function Dialog({ title, onClose, isWide = false, footer, children }: DialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const before = document.activeElement;
    dialog.current?.showModal();
    // Otherwise the browser would focus the Close button.
    if (dialog.current?.querySelector('[autofocus]') === null) dialog.current.focus();
    const element = dialog.current;
    return () => {
      // Nothing outside the dialog can take the focus until it is removed.
      element?.remove();
      if (before instanceof HTMLElement) before.focus();
    };
  }, []);
  return (
    <dialog
      ref={dialog}
      tabIndex={-1}
      class={isWide ? 'wide' : ''}
      aria-labelledby={id}
      onClose={onClose}
      onClick={(event) => {
        if (event.target === dialog.current) dialog.current?.close();
      }}
    >
      <header>
        <h2 id={id}>{title}</h2>
        <button
          type="button"
          class="button plain icon"
          aria-label="Close"
          onClick={() => dialog.current?.close()}
        >
          <Icon name="close" />
        </button>
      </header>
      <div class="body">{children}</div>
      {footer !== undefined && <footer>{footer}</footer>}
    </dialog>
  );
}

interface ActionDialogProps {
  readonly title: string;
  readonly onClose: () => void;
  /** The label of the submit button. */
  readonly verb: string;
  /** Performs the action. The dialog closes if it succeeds. */
  readonly act: () => Promise<void>;
  /** The equivalent terminal command. */
  readonly command?: string;
  readonly isReady?: boolean;
  readonly isDangerous?: boolean;
  /** A name that the user must type to confirm a destructive action. */
  readonly nameToType?: string;
  readonly children?: ComponentChildren;
}

/** A dialog with one action, which Enter submits. */
export function ActionDialog(props: ActionDialogProps) {
  const { title, onClose, verb, act, command, isReady = true, isDangerous = false, nameToType } = props;
  const [typed, setTyped] = useState('');
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>(null);
  const form = useId();
  const mayAct = isReady && !isBusy && (nameToType === undefined || typed === nameToType);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (!mayAct) return;
    setBusy(true);
    setError(null);
    try {
      await act();
      onClose();
    } catch (failure) {
      setError(failure);
      setBusy(false);
    }
  };
  return (
    <Dialog
      title={title}
      onClose={onClose}
      footer={
        <>
          <button type="button" class="button plain" onClick={onClose}>
            Cancel
          </button>
          <button
            type="submit"
            form={form}
            class={`button ${isDangerous ? 'danger' : 'main'}`}
            autofocus={mayAct && !isDangerous}
            disabled={!mayAct}
          >
            {isBusy ? `${verb}…` : verb}
          </button>
        </>
      }
    >
      <form id={form} onSubmit={submit}>
        {props.children}
        {nameToType !== undefined && (
          <label class="labelled">
            Type {nameToType} to confirm
            <input
              class="field"
              autofocus
              value={typed}
              autocomplete="off"
              spellcheck={false}
              onInput={(event) => setTyped(event.currentTarget.value)}
            />
          </label>
        )}
        {command !== undefined && <Command text={command} />}
        {error !== null && <ErrorNotice error={error} />}
      </form>
    </Dialog>
  );
}
