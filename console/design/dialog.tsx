/** Modal dialogs. The browser keeps the focus inside them, and Escape closes them. */
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useId, useRef, useState } from 'preact/hooks';
import { closeAction } from '../state/actions.ts';
import { notifyEnd } from '../state/notices.ts';
import { type Running, useWork, type Work } from '../state/work.ts';
import { Command } from './command.tsx';
import { Button } from './controls.tsx';
import { Icon } from './icon.tsx';
import { ErrorNotice } from './error-notice.tsx';
import { Progress } from './progress.tsx';

interface DialogProps {
  readonly title: string;
  readonly onClose: () => void;
  readonly isWide?: boolean;
  /** True if the dialog opens with text that the user has typed before. */
  readonly hasInput?: boolean;
  /** The dialog's running action, from `useWork`. Closing the dialog only hides it. */
  readonly running?: Running | null;
  readonly footer?: ComponentChildren;
  readonly children: ComponentChildren;
}

/** A click beside the dialog closes it, unless that would lose what the user has entered. */
export function Dialog(props: DialogProps) {
  const { title, onClose, isWide = false, hasInput = false, running = null, footer, children } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  const isPressedOutside = useRef(false);
  const hasEntered = useRef(false);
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
      onInput={() => {
        hasEntered.current = true;
      }}
      // A selection of text that is dragged beyond the dialog also ends in a click.
      onPointerDown={(event) => {
        isPressedOutside.current = event.target === dialog.current;
      }}
      onClick={(event) => {
        const isOutside = event.target === dialog.current && isPressedOutside.current;
        if (isOutside && !hasInput && !hasEntered.current) dialog.current?.close();
      }}
    >
      <header>
        <h2 id={id}>{title}</h2>
        <Button look="plain icon" aria-label="Close" onClick={() => dialog.current?.close()}>
          <Icon name="close" />
        </Button>
      </header>
      <div class="body">{children}</div>
      {running !== null && (
        <div class="running">
          <Progress of={running} />
          <p class="soft">It continues if you close this dialog.</p>
        </div>
      )}
      {footer !== undefined && <footer>{footer}</footer>}
    </dialog>
  );
}

interface ActionDialogProps {
  readonly title: string;
  /** By default, the dialog is that of the open action. */
  readonly onClose?: () => void;
  /** The label of the submit button. */
  readonly verb: string;
  /** Performs the action. The dialog closes if it succeeds. */
  readonly act: Work;
  /** The equivalent terminal command. The same command cannot run twice at a time. */
  readonly command?: string;
  readonly isReady?: boolean;
  readonly isDangerous?: boolean;
  /** A name that the user must type to confirm a destructive action. */
  readonly nameToType?: string;
  readonly children?: ComponentChildren;
}

/** A dialog with one action, which Enter submits. */
export function ActionDialog(props: ActionDialogProps) {
  const { title, verb, act, command, isReady = true, isDangerous = false, nameToType } = props;
  const { onClose = closeAction } = props;
  const [typed, setTyped] = useState('');
  /** The command may change while it runs, for example when the list of volumes does. */
  const [submitted, setSubmitted] = useState<string | null>(null);
  const { running, error, start } = useWork(submitted ?? command ?? title);
  const isBusy = running !== null;
  const form = useId();
  const confirmation = useRef<HTMLInputElement>(null);
  // The confirmation must not be typed into another field, which would change the action.
  useLayoutEffect(() => confirmation.current?.focus(), []);
  const mayAct = isReady && !isBusy && (nameToType === undefined || typed === nameToType);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (!mayAct) return;
    setSubmitted(command ?? title);
    await start({ title }, async (job) => {
      await act(job);
      if (job.isWatched()) onClose();
      else notifyEnd(`${title}: done`);
    });
    setSubmitted(null);
  };
  return (
    <Dialog
      title={title}
      onClose={onClose}
      running={running}
      footer={
        <>
          <Button look="plain" disabled={isBusy} onClick={onClose}>
            Cancel
          </Button>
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
      <form id={form} onSubmit={submit} inert={submitted !== null}>
        {props.children}
        {nameToType !== undefined && (
          <label class="labelled">
            Type {nameToType} to confirm
            <input
              ref={confirmation}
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
