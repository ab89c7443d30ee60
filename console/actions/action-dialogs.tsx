/** The dialogs for actions on a volume. Each one shows the equivalent command. */
import { useState } from 'preact/hooks';
import { admin } from '../api/admin.ts';
import { Command, quoted } from '../design/command.tsx';
import { ActionDialog, Dialog } from '../design/dialog.tsx';
import { lazy } from '../frame/lazy.tsx';
import { type Action, action, closeAction, openAction } from '../state/actions.ts';
import { refreshVolumes, volumes } from '../state/cluster.ts';
import { notify, notifyEnd, sentence } from '../state/notices.ts';
import { go, place } from '../state/place.ts';
import { reloadData } from '../state/revision.ts';
import { useStore } from '../state/store.ts';
import { useRequest } from '../state/use-request.ts';
import { useVolumes } from '../state/volume-search.ts';
import { ChangesView } from './changes-view.tsx';
import { ConnectDialog } from './connect-dialog.tsx';
import { MergeDialog } from './merge-dialog.tsx';
import { NodeDialog } from './node-dialogs.tsx';

const ImportDialog = lazy(async () => (await import('../transfer/import-dialog.tsx')).ImportDialog);

export function ActionDialogs() {
  const wanted = useStore(action);
  if (wanted === null) return null;
  switch (wanted.kind) {
    case 'create':
      return <CreateVolume />;
    case 'connect':
      return <ConnectDialog />;
    case 'import':
      return <ImportDialog volume={wanted.volume} />;
    case 'clone':
      return <CloneVolume {...wanted} />;
    case 'snapshot':
      return <TakeSnapshot {...wanted} />;
    case 'backtrack':
      return <Backtrack {...wanted} />;
    case 'window':
      return <ChangeWindow {...wanted} />;
    case 'drop':
      return <DropVolume {...wanted} />;
    case 'restore':
      return <RestoreBackup {...wanted} />;
    case 'drop-snapshot':
      return <DropSnapshot {...wanted} />;
    case 'merge':
      return <MergeDialog from={wanted.from} onClose={closeAction} />;
    case 'failover':
      return <FailOver {...wanted} />;
    case 'add-node':
    case 'scrub':
    case 'drain':
    case 'replace':
    case 'remove-node':
      return <NodeDialog question={wanted} onClose={closeAction} />;
    case 'changes':
      return (
        <Dialog title={wanted.title} isWide onClose={closeAction}>
          <ChangesView from={wanted.from} to={wanted.to} />
          <Command text={`tidemark diff ${quoted(wanted.from)} ${quoted(wanted.to)}`} />
        </Dialog>
      );
  }
}

type Of<K extends Action['kind']> = Extract<Action, { readonly kind: K }>;

const NAME = /^[a-z0-9][a-z0-9-]{0,62}$/;

interface NameFieldProps {
  readonly label: string;
  readonly value: string;
  readonly onInput: (name: string) => void;
}

function NameField({ label, value, onInput }: NameFieldProps) {
  return (
    <label class="labelled">
      {label}
      <input
        class="field"
        autofocus
        autocomplete="off"
        spellcheck={false}
        value={value}
        onInput={(event) => onInput(event.currentTarget.value.trim())}
      />
      {value !== '' && !NAME.test(value) && (
        <span class="hint">
          Use 1 to 63 characters from a–z, 0–9 and "-", starting with a letter or digit
        </span>
      )}
    </label>
  );
}

function CreateVolume() {
  const [name, setName] = useState('');
  return (
    <ActionDialog
      title="New volume"
      verb="Create"
      isReady={NAME.test(name)}
      command={`tidemark volumes create ${name || 'NAME'}`}
      onClose={closeAction}
      act={async () => {
        await admin.createVolume(name);
        await refreshVolumes();
        go({ volume: name, pointInTime: null, screen: 'data' });
      }}
    >
      <p class="soft">
        Creates an empty database. To start with the data of another volume, clone that volume instead.
      </p>
      <NameField label="Name" value={name} onInput={setName} />
    </ActionDialog>
  );
}

function CloneVolume({ volume, at, reset: toReset }: Of<'clone'>) {
  const [name, setName] = useState(toReset ?? '');
  const [reset, setReset] = useState(toReset !== undefined);
  const [mask, setMask] = useState('');
  const [accepted, setAccepted] = useState('');
  const isMasked = mask.trim() !== '';
  const accept = accepted.split(',').flatMap((place) => place.trim() || []);
  const { all, isSettled } = useVolumes(reset ? [name] : []);
  const isReplacing = reset && all.some((known) => known.name === name);
  const source = at === null ? volume : `${volume}@${at}`;
  return (
    <ActionDialog
      title={isReplacing ? `Reset ${name} from ${volume}` : `Clone ${volume}`}
      verb={isReplacing ? 'Reset' : 'Clone'}
      isReady={NAME.test(name) && isSettled}
      isDangerous={isReplacing}
      nameToType={isReplacing ? name : undefined}
      command={`tidemark clone ${quoted(source)} ${name || 'NAME'}${reset ? ' --reset' : ''}${isMasked ? [' --mask mask.sql', ...accept.map(quoted)].join(' --accept ') : ''}`}
      onClose={closeAction}
      act={async () => {
        const body = { source, name, reset };
        const made = await (isMasked ? admin.maskedClone({ ...body, mask, accept }) : admin.clone(body));
        await refreshVolumes();
        reloadData();
        notify(`${made.wasReset ? 'Reset' : 'Cloned'} ${name} from ${source}`);
        if (isMasked && made.warnings.length > 0)
          notifyEnd(`Warning: ${made.warnings.map(sentence).join(' ')}`);
        go({ volume: name, pointInTime: null, screen: place.value.screen });
      }}
    >
      <p class="soft">
        Creates a writable copy of the volume as of {at === null ? 'now' : at}. Without a mask, cloning is
        instant at any size. Later writes to one volume do not affect the other.
      </p>
      <NameField label="Name of the clone" value={name} onInput={setName} />
      <label class="row">
        <input type="checkbox" checked={reset} onChange={(event) => setReset(event.currentTarget.checked)} />
        Reset it if it exists, and discard its changes and history
      </label>
      <label class="labelled">
        Mask (optional): SQL that removes private values
        <textarea
          class="field"
          rows={3}
          spellcheck={false}
          value={mask}
          onInput={(event) => setMask(event.currentTarget.value)}
        />
      </label>
      {isMasked && (
        <label class="labelled">
          Accept leftovers in (optional): TABLE.COLUMN, separated by commas
          <input class="field" value={accepted} onInput={(event) => setAccepted(event.currentTarget.value)} />
        </label>
      )}
    </ActionDialog>
  );
}

function TakeSnapshot({ volume, at }: Of<'snapshot'>) {
  const [name, setName] = useState('');
  const source = at === null ? volume : `${volume}@${at}`;
  return (
    <ActionDialog
      title="Snapshot"
      verb="Create"
      isReady={NAME.test(name)}
      command={`tidemark snapshot create ${quoted(source)} ${name || 'NAME'}`}
      onClose={closeAction}
      act={async () => {
        await admin.createSnapshot(volume, name, at);
        reloadData();
        notify(`Created snapshot ${volume}@${name}. It is kept until you drop it`);
      }}
    >
      <p class="soft">
        Keeps the state of {volume} as of {at ?? 'now'}, under a name, until you drop the snapshot.
      </p>
      <NameField label="Name" value={name} onInput={setName} />
    </ActionDialog>
  );
}

function DropSnapshot({ volume, name }: Of<'drop-snapshot'>) {
  return (
    <ActionDialog
      title={`Drop the snapshot ${name}`}
      verb="Drop"
      isDangerous
      nameToType={name}
      command={`tidemark snapshot drop ${volume} ${quoted(name)}`}
      onClose={closeAction}
      act={async () => {
        await admin.dropSnapshot(volume, name);
        reloadData();
      }}
    >
      <p>Its point in time is then kept only while it is in the history window of {volume}.</p>
    </ActionDialog>
  );
}

function FailOver({ volume, to }: Of<'failover'>) {
  return (
    <ActionDialog
      title={`Fail over ${volume} to ${to}`}
      verb="Fail over"
      command={`tidemark failover ${volume} --to ${quoted(to)}`}
      onClose={closeAction}
      act={async () => {
        await admin.failOver(volume, to);
        reloadData();
      }}
    >
      <p>
        {to} becomes the primary of {volume}. Clients see a pause.
      </p>
    </ActionDialog>
  );
}

function Backtrack({ volume, to, isForward = false }: Of<'backtrack'>) {
  const verb = isForward ? 'Go forward' : 'Backtrack';
  return (
    <ActionDialog
      title={isForward ? `Move ${volume} forward` : `Backtrack ${volume}`}
      verb={verb}
      isDangerous
      nameToType={volume}
      command={`tidemark backtrack ${volume} --to ${quoted(to)}`}
      onClose={closeAction}
      act={async () => {
        const { undo } = await admin.backtrack(volume, to);
        reloadData();
        go({ ...place.value, pointInTime: null });
        notify(`${volume} now has its state as of ${to}`, [
          {
            label: 'What changed',
            run: () =>
              openAction({
                kind: 'changes',
                from: `${volume}@${undo}`,
                to: `${volume}@${to}`,
                title: 'What changed',
              }),
          },
          {
            label: 'Undo',
            run: () => openAction({ kind: 'backtrack', volume, to: undo, isForward: !isForward }),
          },
        ]);
      }}
    >
      <p>
        <b>{volume}</b> continues from <b>{to}</b>, in place. Later commits are no longer visible, running
        statements are cancelled, and open transactions are rolled back.
      </p>
      <p class="soft">
        Nothing is erased: you can return to the current state while it is in the history window.
      </p>
    </ActionDialog>
  );
}

const HOUR_MS = 3_600_000;
const MAX_HOURS = 72;

function ChangeWindow({ volume }: Of<'window'>) {
  const window = useRequest(() => admin.window(volume), [volume]);
  const now = window.value === null ? null : window.value.windowMs / HOUR_MS;
  const [typed, setTyped] = useState<string | null>(null);
  const hours = typed === null ? now : typed === '' ? null : Number(typed);
  const isShorter = now !== null && hours !== null && hours < now;
  return (
    <ActionDialog
      title={`History window of ${volume}`}
      verb="Change"
      isReady={hours !== null && hours !== now && hours >= 0 && hours <= MAX_HOURS}
      isDangerous={isShorter}
      nameToType={isShorter ? volume : undefined}
      command={`tidemark window ${volume} ${hours ?? 24}h`}
      onClose={closeAction}
      act={async () => {
        await admin.setWindow(volume, Math.round((hours ?? 0) * HOUR_MS));
        reloadData();
        notify(`${volume} now keeps ${hours} hours of history`);
      }}
    >
      <p class="soft">
        The window sets how far back the volume can be read and backtracked. The maximum is {MAX_HOURS} hours.
      </p>
      <label class="labelled">
        Hours
        <input
          class="field"
          autofocus
          type="number"
          min={0}
          max={MAX_HOURS}
          step="any"
          value={typed ?? now ?? ''}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </label>
      {isShorter && <p>History outside the shorter window will be deleted permanently.</p>}
    </ActionDialog>
  );
}

function DropVolume({ volume }: Of<'drop'>) {
  return (
    <ActionDialog
      title={`Drop ${volume}`}
      verb="Drop"
      isDangerous
      nameToType={volume}
      command={`tidemark drop ${volume} --force`}
      onClose={closeAction}
      act={async () => {
        const parent = volumes.value?.all.find(({ name }) => name === volume)?.parent?.name;
        await admin.dropVolume(volume);
        await refreshVolumes();
        notify(`Dropped ${volume}`);
        if (place.value.volume === volume)
          go({ volume: parent ?? volumes.value?.all[0]?.name ?? 'main', pointInTime: null, screen: 'data' });
      }}
    >
      <p>
        <b>{volume}</b> and its history are deleted permanently, and its clients are disconnected. Its clones
        keep their data.
      </p>
    </ActionDialog>
  );
}

function RestoreBackup({ volume, at }: Of<'restore'>) {
  const [name, setName] = useState(`${volume}-restored`.slice(0, 63));
  const [progress, setProgress] = useState('');
  const url = useRequest(admin.backup, []).value?.url ?? 'URL';
  return (
    <ActionDialog
      title="Restore a backup"
      verb="Restore"
      isReady={NAME.test(name)}
      command={`tidemark restore ${quoted(url)} ${quoted(`${volume}@${at}`)} ${name || 'NAME'}`}
      onClose={closeAction}
      act={async () => {
        for await (const step of admin.restoreBackup(volume, at, name)) {
          if (step.done !== true && step.total > 0)
            setProgress(
              step.phase === 'checking'
                ? 'checking'
                : `${step.phase}, ${Math.floor((100 * step.done) / step.total)} %`,
            );
        }
        await refreshVolumes();
        notify(`Restored ${name} from the backup of ${volume} at ${at}`);
        go({ volume: name, pointInTime: null, screen: 'data' });
      }}
    >
      <p class="soft">
        Restores {volume} as of {at} into a new volume. {volume} itself is not changed.
      </p>
      <NameField label="Name of the new volume" value={name} onInput={setName} />
      {progress !== '' && <p role="status">Restoring: {progress}</p>}
    </ActionDialog>
  );
}
