/** Merges one volume's changes into another, or undoes a commit, which is a merge too. Both apply only what a dry run has shown. */
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { admin, type MergeJson } from '../api/admin.ts';
import { ApiError } from '../api/request.ts';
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
import { isUpperBound, MergeOutcome, OF_MERGE, OF_UNDO, tableCounts, type Words } from './merge-outcome.tsx';
import { newIdsText } from './row-keys.ts';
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
      send={({ newIds: _, ...choices }) => admin.merge({ ...body, ...choices })}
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
      offersNewIds
    >
      <p class="soft">Reverts this commit in one transaction, and keeps all later commits.</p>
    </AfterDryRun>
  );
}

type Choices = Omit<Parameters<typeof admin.undo>[0], 'volume' | 'lsn' | 'firstLsn'>;

const MAX_COUNTED_TABLES = 5;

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
  readonly offersNewIds?: boolean;
  readonly options?: ComponentChildren;
  readonly children: ComponentChildren;
}

function AfterDryRun(props: AfterDryRunProps) {
  const { title, words, volume } = props;
  const [policy, setPolicy] = useState<MergeJson['policy']>('abort');
  const [asIs, setAsIs] = useState(false);
  const [newIds, setNewIds] = useState(false);
  const declared = useDeclarations();
  const flags =
    flagsOf({ policy: policy === 'abort' ? [] : [policy] }) +
    (asIs ? ' --as-is' : '') +
    (newIds ? ' --new-ids' : '');
  const command = props.command + flags + declared.flags;
  const [last, setLast] = useState<{ readonly command: string; readonly outcome: MergeJson } | null>(null);
  const tried = last?.command === command ? last.outcome : null;
  const { running, error, start } = useWork(title);
  const [wasRefused, setRefused] = useState(false);
  const request = async (dryRun: boolean): Promise<void> => {
    setLast(null);
    const work = { title: dryRun ? `${title} (dry run)` : title, knowsOutcome: dryRun };
    const isDone = await start(work, async ({ isWatched }) => {
      const choices = { policy, asIs, newIds, ...declared.body };
      const expect = dryRun ? undefined : tried?.seen;
      const outcome = await props.send({ ...choices, dryRun, expect }).catch(async (failure: unknown) => {
        if (!(failure instanceof ApiError) || failure.code !== 'PREVIEW_OUTDATED') throw failure;
        // If the next dry run fails too, its button remains.
        const again = await props.send({ ...choices, dryRun: true }).catch(() => null);
        if (again === null || !isWatched()) throw failure;
        setLast({ command, outcome: again });
        throw new ApiError(0, {
          code: failure.code,
          message: failure.message,
          nextStep: 'check the new dry run below',
        });
      });
      const { applied, unsettled, lsn, seen } = outcome;
      if (applied) {
        const text = lsn === null ? 'Nothing was left to change' : props.done + effectText(outcome);
        notifyCommit({ name: volume, id: seen?.volume ?? null }, text, lsn);
        if (isWatched()) closeAction();
        return;
      }
      setLast({ command, outcome });
      if (unsettled > 0 && !dryRun)
        throw new Error('rows have changed since the dry run; nothing was written');
    });
    if (!isDone && dryRun) setRefused(true);
  };
  useLayoutEffect(() => void (props.triesAtOnce && request(true)), [newIds]);
  const result = useRef<HTMLDivElement>(null);
  // The button that applies the changes is always in view, so what it would do must be too.
  useLayoutEffect(() => {
    if (tried !== null) result.current?.scrollIntoView({ block: 'start' });
  }, [tried, error, running === null]);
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
        {props.offersNewIds && (newIds || (tried?.takenIds ?? 0) > 0) && (
          <Check
            label="Give a deleted row a new id if its own is taken (--new-ids)"
            value={newIds}
            onChange={setNewIds}
          />
        )}
        <details class="options" open={wasRefused || tried?.nextStep !== undefined}>
          <summary>Options</summary>
          {props.options}
          <Declarations of={declared} />
          <Check label={`${words.asIs} (--as-is)`} value={asIs} onChange={setAsIs} />
        </details>
        <Command text={command} />
      </form>
      <div ref={result} class="dry-run">
        {error !== null && <ErrorNotice error={error} />}
        {tried !== null &&
          (hasChanges || tried.conflictCount > 0 ? (
            <MergeOutcome outcome={tried} words={words} />
          ) : (
            <p>{words.nothing}</p>
          ))}
      </div>
    </Dialog>
  );
}

/** Continues "Merged a into b". */
function effectText(outcome: MergeJson): string {
  const { policy, conflictCount: count, tables } = outcome;
  const except =
    policy === 'ours' && count > 0 ? `, except for ${count} conflicting ${count === 1 ? 'row' : 'rows'}` : '';
  const counts = tableCounts(outcome)
    .slice(0, MAX_COUNTED_TABLES)
    .map(([table, text]) => `${table}: ${isUpperBound(outcome) ? 'at most ' : ''}${text}`);
  const more = tables.length > counts.length ? `; and ${tables.length - counts.length} more tables` : '';
  return `${except}${counts.length === 0 ? '' : ` (${counts.join('; ')}${more})`}${newIdsText(outcome)}`;
}
