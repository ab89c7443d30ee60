/** The dialogs for actions on a volume. Each one shows the equivalent command. */
import { useState } from 'preact/hooks';
import { admin } from '../api/admin.ts';
import { ApiError } from '../api/request.ts';
import { Command, quoted } from '../design/command.tsx';
import { Check } from '../design/controls.tsx';
import { ActionDialog, Dialog } from '../design/dialog.tsx';
import { Known } from '../frame/known.tsx';
import { lazy } from '../frame/lazy.tsx';
import { type Action, action, closeAction, openAction } from '../state/actions.ts';
import { refreshVolumes, volumes } from '../state/cluster.ts';
import { notify, notifyEnd, sentence } from '../state/notices.ts';
import { go, place } from '../state/place.ts';
import { noteRewind, reloadData } from '../state/revision.ts';
import { useStore } from '../state/store.ts';
import { useTyped } from '../state/typed.ts';
import { useRequest } from '../state/use-request.ts';
import { useVolumes } from '../state/volume-search.ts';
import type { Job } from '../state/work.ts';
import { ChangesView } from './changes-view.tsx';
import { CommitsDialog } from './commits-dialog.tsx';
import { ConnectDialog } from './connect-dialog.tsx';
import { flagsOf, listOf, TextField } from './fields.tsx';
import { MergeDialog, UndoDialog } from './merge-dialog.tsx';
import { AddNode, DrainNode, RemoveNode, ReplaceNode, Scrub } from './node-dialogs.tsx';
import { identify, offer } from './offers.ts';
import { RestoreRowsDialog } from './restore-rows-dialog.tsx';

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
      return <MergeDialog from={wanted.from} />;
    case 'undo':
      return <UndoDialog {...wanted} />;
    case 'restore-rows':
      return <RestoreRowsDialog {...wanted} />;
    case 'failover':
      return <FailOver {...wanted} />;
    case 'add-node':
      return <AddNode />;
    case 'scrub':
      return <Scrub />;
    case 'drain':
      return <DrainNode {...wanted} />;
    case 'replace':
      return <ReplaceNode {...wanted} />;
    case 'remove-node':
      return <RemoveNode {...wanted} />;
    case 'commits':
      return <CommitsDialog {...wanted} />;
    case 'changes':
      return <Changes {...wanted} />;
  }
}

type Of<K extends Action['kind']> = Extract<Action, { readonly kind: K }>;

const MAX_NAMED = 10;

function Changes({ from, to, title, branch }: Of<'changes'>) {
  const [isWhole, setWhole] = useState(false);
  const start = isWhole ? from : (branch ?? from);
  return (
    <Dialog title={title} isWide onClose={closeAction}>
      {branch !== undefined && (
        <>
          <p class="soft">
            {isWhole
              ? `A row that only ${from} has appears as deleted.`
              : `What has changed in ${to} since it was cloned.`}
          </p>
          <Check label={`Include what has changed in ${from} since`} value={isWhole} onChange={setWhole} />
        </>
      )}
      <ChangesView from={start} to={to} />
      <Command text={`tidemark diff ${quoted(start)} ${quoted(to)}`} />
    </Dialog>
  );
}

/** An option that overrides a protection. It is offered only after a refusal has named it. */
function useOverride(option: string, label: string) {
  const [isChecked, setChecked] = useState<boolean | null>(null);
  return {
    isChecked: isChecked === true,
    flag: isChecked ? ` ${option}` : '',
    field: isChecked !== null && (
      <Check label={`${label} (${option})`} value={isChecked} onChange={setChecked} />
    ),
    offerAfter: (error: unknown): never => {
      if (error instanceof ApiError && error.nextStep?.includes(option)) setChecked(isChecked ?? false);
      throw error;
    },
  };
}

/** Reports the phases of a long operation, and returns its result. */
async function lastOf<T extends object>(
  steps: AsyncIterable<T>,
  job: Job,
): Promise<Exclude<T, { readonly phase: string }>> {
  for await (const step of steps) {
    if (!('phase' in step)) return step as Exclude<T, { readonly phase: string }>;
    job.report(String(step.phase));
  }
  throw new Error('the response ended before the result; see the list of volumes before you repeat this');
}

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
      act={async (job) => {
        await admin.createVolume(name);
        await refreshVolumes();
        if (job.isWatched()) go({ volume: name, pointInTime: null, screen: 'data' });
      }}
    >
      <p class="soft">
        Creates an empty database. To start with the data of another volume, clone that volume instead.
      </p>
      <NameField label="Name" value={name} onInput={setName} />
    </ActionDialog>
  );
}

function CloneVolume({ volume: given, at, reset: toReset }: Of<'clone'>) {
  const [volume, setVolume] = useState(given);
  const [name, setName] = useState(toReset ?? '');
  const [reset, setReset] = useState(toReset !== undefined);
  const [typed, setMask] = useTyped(toReset ?? given, 'mask');
  const mask = typed ?? '';
  const [accepted, setAccepted] = useState('');
  const isMasked = mask.trim() !== '';
  const accept = listOf(accepted);
  const { all, isSettled } = useVolumes(reset ? [name] : []);
  const old = reset ? all.find((known) => known.name === name) : undefined;
  const isReplacing = old !== undefined || toReset !== undefined;
  const source = at === null ? volume : `${volume}@${at}`;
  return (
    <ActionDialog
      title={isReplacing ? `Reset ${name} from ${volume}` : `Clone ${volume}`}
      verb={isReplacing ? 'Reset' : 'Clone'}
      isReady={NAME.test(name) && NAME.test(volume) && isSettled && (isMasked || !old?.isMasked)}
      isDangerous={isReplacing}
      nameToType={isReplacing ? name : undefined}
      command={`tidemark clone ${quoted(source)} ${name || 'NAME'}${reset ? ' --reset' : ''}${isMasked ? ` --mask mask.sql${flagsOf({ accept })}` : ''}`}
      act={async (job) => {
        const body = { source, name, reset };
        const made = await (isMasked
          ? lastOf(admin.maskedClone({ ...body, mask, accept }), job)
          : admin.clone(body));
        setMask(null);
        await refreshVolumes();
        if (made.wasReset) noteRewind();
        else reloadData();
        notify(`${made.wasReset ? 'Reset' : 'Cloned'} ${name} from ${source}`);
        if (made.warnings.length > 0)
          notifyEnd(`Warning: ${made.warnings.map((warning) => sentence(warning)).join(' ')}`);
        if (job.isWatched()) go({ volume: name, pointInTime: null, screen: place.value.screen });
      }}
    >
      {isReplacing ? (
        <p>
          The rows and the history of <b>{name}</b> are discarded, and it becomes a copy of{' '}
          {volume || 'its source'} as of {at ?? 'now'}.
        </p>
      ) : (
        <p class="soft">
          Creates a writable copy of the volume as of {at ?? 'now'}. Without a mask, cloning is instant at any
          size. Later writes to one volume do not affect the other.
        </p>
      )}
      {given === '' && (
        <TextField label="The volume that it was made from" value={volume} onInput={setVolume} />
      )}
      {toReset === undefined && (
        <>
          <NameField label="Name of the clone" value={name} onInput={setName} />
          <Check
            label="Reset it if it exists, and discard its changes and history"
            value={reset}
            onChange={setReset}
          />
        </>
      )}
      <label class="labelled">
        Mask ({old?.isMasked ? `required, because ${name} is masked` : 'optional'}): SQL that removes private
        values
        <textarea
          class="field"
          rows={3}
          spellcheck={false}
          value={mask}
          onInput={(event) => setMask(event.currentTarget.value)}
        />
      </label>
      {isMasked && (
        <TextField
          label="Accept leftovers in (--accept), separated by commas"
          hint="TABLE.COLUMN"
          value={accepted}
          onInput={setAccepted}
        />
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
      act={async () => {
        await admin.dropSnapshot(volume, name);
        reloadData();
        notify(`Dropped the snapshot ${volume}@${name}`);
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
      act={async () => {
        await admin.failOver(volume, to);
        reloadData();
        notify(`Moved ${volume} to ${to}`);
      }}
    >
      <p>
        {to} becomes the primary of {volume}. Clients see a pause.
      </p>
    </ActionDialog>
  );
}

function Backtrack({ volume, to, isForward = false }: Of<'backtrack'>) {
  const force = useOverride('--force', 'Backtrack although a region may stop following, or stop the volume');
  const verb = isForward ? 'Go forward' : 'Backtrack';
  return (
    <ActionDialog
      title={isForward ? `Move ${volume} forward` : `Backtrack ${volume}`}
      verb={verb}
      isDangerous
      nameToType={volume}
      command={`tidemark backtrack ${volume} --to ${quoted(to)}${force.flag}`}
      act={async (job) => {
        const known = await identify(volume);
        const { undo, to: reached } = await admin
          .backtrack(volume, to, force.isChecked)
          .catch(force.offerAfter);
        noteRewind();
        if (job.isWatched()) go({ ...place.value, pointInTime: null });
        notify(
          `${volume} now has its state as of ${to}`,
          offer(known, [
            {
              label: 'What changed',
              run: () =>
                openAction({
                  kind: 'changes',
                  from: `${volume}@${undo}`,
                  to: `${volume}@lsn:${reached.point.lsn}`,
                  title: 'What changed',
                }),
            },
            {
              label: 'Undo',
              run: () => openAction({ kind: 'backtrack', volume, to: undo, isForward: !isForward }),
            },
          ]),
        );
      }}
    >
      <p>
        <b>{volume}</b> continues from <b>{to}</b>, in place. Later commits are no longer visible, running
        statements are cancelled, and open transactions are rolled back.
      </p>
      <p class="soft">
        Nothing is erased: you can return to the current state while it is in the history window.
      </p>
      {force.field}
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
      isReady={now !== null && hours !== null && hours !== now && hours >= 0 && hours <= MAX_HOURS}
      isDangerous={isShorter}
      nameToType={isShorter ? volume : undefined}
      command={`tidemark window ${volume} ${hours ?? 24}h`}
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
      <Known request={window} what="The current window">
        {() => null}
      </Known>
      {isShorter && <p>History outside the shorter window will be deleted permanently.</p>}
    </ActionDialog>
  );
}

function DropVolume({ volume }: Of<'drop'>) {
  const snapshots = useRequest(() => admin.snapshots(volume), [volume]);
  const skip = useOverride('--skip-backup', 'Give up the commits that the backup lacks');
  return (
    <ActionDialog
      title={`Drop ${volume}`}
      verb="Drop"
      isDangerous
      isReady={!snapshots.isWaiting}
      nameToType={volume}
      command={`tidemark drop ${volume} --force${skip.flag}`}
      act={async (job) => {
        const parent = volumes.value?.all.find(({ name }) => name === volume)?.parent?.name;
        await admin.dropVolume(volume, skip.isChecked).catch(skip.offerAfter);
        await refreshVolumes();
        notify(`Dropped ${volume}`);
        const here = place.value;
        if (job.isWatched() && here.volume === volume) {
          const next = parent ?? volumes.value?.all[0]?.name ?? 'main';
          go({
            volume: next,
            pointInTime: null,
            ...(here.screen === 'volumes' ? { query: here.query } : { screen: 'data' }),
          });
        }
        reloadData();
      }}
    >
      <p>
        <b>{volume}</b>, its history and its snapshots are deleted permanently, and its clients are
        disconnected. Its clones keep their data.
      </p>
      <Known request={snapshots} what="The list of snapshots">
        {(listed) =>
          listed.length > 0 && (
            <p>
              It has these snapshots:{' '}
              <b>
                {listed
                  .map(({ name }) => name)
                  .slice(0, MAX_NAMED)
                  .join(', ')}
              </b>
              {listed.length > MAX_NAMED && ` and ${listed.length - MAX_NAMED} more`}.
            </p>
          )
        }
      </Known>
      {skip.field}
    </ActionDialog>
  );
}

function RestoreBackup({ volume, at }: Of<'restore'>) {
  const [name, setName] = useState(`${volume}-restored`.slice(0, 63));
  const url = useRequest(admin.backup, []).value?.url ?? 'URL';
  return (
    <ActionDialog
      title="Restore a backup"
      verb="Restore"
      isReady={NAME.test(name)}
      command={`tidemark restore ${quoted(url)} ${quoted(`${volume}@${at}`)} ${name || 'NAME'}`}
      act={async (job) => {
        await lastOf(admin.restoreBackup(volume, at, name), job);
        await refreshVolumes();
        notify(`Restored ${name} from the backup of ${volume} at ${at}`);
        if (job.isWatched()) go({ volume: name, pointInTime: null, screen: 'data' });
      }}
    >
      <p class="soft">
        Restores {volume} as of {at} into a new volume. {volume} itself is not changed.
      </p>
      <NameField label="Name of the new volume" value={name} onInput={setName} />
    </ActionDialog>
  );
}
