/** Merges one volume's changes into another, or undoes a commit, which is a merge too. Both follow a dry run. */
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { admin, type MergeJson } from '../api/admin.ts';
import { Command, quoted } from '../design/command.tsx';
import { Button, Check, Select } from '../design/controls.tsx';
import { Dialog } from '../design/dialog.tsx';
import { ErrorNotice } from '../design/error-notice.tsx';
import { mayMerge } from '../frame/volume-tree.ts';
import { type Action, closeAction } from '../state/actions.ts';
import { useRights } from '../state/rights.ts';
import { useVolumesContaining } from '../state/volume-search.ts';
import { useWork } from '../state/work.ts';
import { notifyCommit } from './committed.ts';
import { Declarations, flagsOf, listOf, TextField, useDeclarations } from './fields.tsx';
import { MergeOutcome, OF_MERGE, OF_UNDO, type Words } from './merge-outcome.tsx';
import { VolumeFilter } from './volume-filter.tsx';

/** `from` is VOLUME or VOLUME@WHEN. */
export function MergeDialog({ from }: { readonly from: string }) {
  const own = from.replace(/@.*/, '');
  const [wanted, setWanted] = useState('');
  const known = useVolumesContaining(wanted).all;
  const parent = known.find(({ name }) => name === own)?.parent?.name;
  const rights = useRights();
  const others = known
    .map(({ name }) => name)
    .filter((name) => rights.has('branch', name) && mayMerge(known, own, name));
  const [into, setInto] = useState(others.find((name) => name === parent) ?? others[0] ?? '');
  const [base, setBase] = useState('');
  const [journals, setJournals] = useState('');
  // History shows a commit as lsn:42, without its volume.
  const since = base.trim().replace(/^@?(?=lsn:)/, `${own}@`);
  const body = { from, into, base: since || undefined, journals: listOf(journals) };
  const flags = flagsOf({ base: listOf(since), journal: body.journals });
  return (
    <AfterDryRun
      title={`Merge ${from}`}
      words={OF_MERGE}
      volume={into}
      command={`tidemark merge ${quoted(from)} ${into || 'VOLUME'}${flags}`}
      done={`Merged ${from} into ${into}`}
      send={(choices) => admin.merge({ ...body, ...choices })}
      options={
        <>
          <TextField
            label="Only the changes since (--base)"
            hint={`${own}@lsn:42`}
            value={base}
            onInput={setBase}
          />
          <TextField
            label="Tables that record migrations (--journal)"
            value={journals}
            onInput={setJournals}
          />
        </>
      }
    >
      <p class="soft">
        Applies the changes made in {from} since the two volumes diverged or were last merged, in one
        transaction or not at all.
      </p>
      <VolumeFilter label="Find the target" value={wanted} onInput={setWanted} />
      <label class="labelled">
        Into
        <select class="field" value={into} onChange={(event) => setInto(event.currentTarget.value)}>
          {[...new Set([...others.filter((name) => name.includes(wanted)), into])].map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </label>
    </AfterDryRun>
  );
}

export function UndoDialog({ volume, lsn }: Extract<Action, { readonly kind: 'undo' }>) {
  return (
    <AfterDryRun
      title={`Undo lsn:${lsn} of ${volume}`}
      words={OF_UNDO}
      volume={volume}
      command={`tidemark undo ${volume} lsn:${lsn}`}
      done="Undone"
      send={(choices) => admin.undo({ volume, lsn, ...choices })}
      triesAtOnce
    >
      <p class="soft">Reverts this commit in one transaction, and keeps all later commits.</p>
    </AfterDryRun>
  );
}

type Choices = Pick<Parameters<typeof admin.merge>[0], 'policy' | 'dryRun' | 'asIs' | 'renames' | 'drops'>;

interface AfterDryRunProps {
  readonly title: string;
  readonly words: Words;
  /** The volume that is written to. */
  readonly volume: string;
  /** It must name every choice that `send` adds, because a dry run is valid only for its command. */
  readonly command: string;
  readonly done: string;
  readonly send: (choices: Choices) => Promise<MergeJson>;
  readonly triesAtOnce?: boolean;
  readonly options?: ComponentChildren;
  readonly children: ComponentChildren;
}

function AfterDryRun(props: AfterDryRunProps) {
  const { title, words, volume } = props;
  const [policy, setPolicy] = useState<MergeJson['policy']>('abort');
  const [asIs, setAsIs] = useState(false);
  const declared = useDeclarations();
  const flags = flagsOf({ policy: policy === 'abort' ? [] : [policy] }) + (asIs ? ' --as-is' : '');
  const command = props.command + flags + declared.flags;
  const [last, setLast] = useState<{ readonly command: string; readonly outcome: MergeJson } | null>(null);
  const tried = last?.command === command ? last.outcome : null;
  const { running, error, start } = useWork(title);
  const [wasRefused, setRefused] = useState(false);
  const request = async (dryRun: boolean): Promise<void> => {
    setLast(null);
    const work = { title: dryRun ? `${title} (dry run)` : title, knowsOutcome: dryRun };
    const isDone = await start(work, async ({ isWatched }) => {
      const outcome = await props.send({ policy, dryRun, asIs, ...declared.body });
      const { applied, unsettled, conflictCount: count, lsn } = outcome;
      if (applied) {
        const kept = policy === 'ours' && count > 0;
        const except = kept ? `, except for ${count} conflicting ${count === 1 ? 'row' : 'rows'}` : '';
        notifyCommit(volume, lsn === null ? 'Nothing was left to change' : props.done + except, lsn);
        if (isWatched()) closeAction();
        return;
      }
      setLast({ command, outcome });
      if (unsettled > 0 && !dryRun)
        throw new Error('rows have changed since the dry run; nothing was written');
    });
    if (!isDone) setRefused(true);
  };
  useLayoutEffect(() => void (props.triesAtOnce && request(true)), []);
  const hasChanges =
    tried !== null && [tried.tables, tried.schema, tried.numbers].some(({ length }) => length > 0);
  return (
    <Dialog
      title={title}
      onClose={closeAction}
      running={running}
      footer={
        <>
          <Button disabled={running !== null || volume === ''} onClick={() => request(true)}>
            Dry run
          </Button>
          <Button
            look="main"
            disabled={running !== null || !hasChanges || tried.unsettled > 0}
            onClick={() => request(false)}
          >
            {words.verb}
          </Button>
        </>
      }
    >
      <form inert={running !== null} onSubmit={(event) => event.preventDefault()}>
        {props.children}
        <label class="labelled">
          {words.question}
          <Select value={policy} options={Object.entries(words.policies)} onChoose={setPolicy} />
        </label>
        <details class="options" open={wasRefused || tried?.nextStep !== undefined}>
          <summary>Options</summary>
          {props.options}
          <Declarations of={declared} />
          <Check label={`${words.asIs} (--as-is)`} value={asIs} onChange={setAsIs} />
        </details>
        <Command text={command} />
      </form>
      {error !== null && <ErrorNotice error={error} />}
      {tried !== null &&
        (hasChanges || tried.conflictCount > 0 ? (
          <MergeOutcome outcome={tried} words={words} />
        ) : (
          <p>{words.nothing}</p>
        ))}
    </Dialog>
  );
}
