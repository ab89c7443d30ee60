/** The fields that the dialogs for actions share. */
import { useState } from 'preact/hooks';
import { quoted } from '../design/command.tsx';
import './changes.css';

interface TextFieldProps {
  readonly label: string;
  readonly hint?: string;
  readonly value: string;
  readonly onInput: (text: string) => void;
}

export function TextField({ label, hint, value, onInput }: TextFieldProps) {
  return (
    <label class="labelled">
      {label}
      <input
        class="field"
        placeholder={hint}
        spellcheck={false}
        value={value}
        onInput={(event) => onInput(event.currentTarget.value)}
      />
    </label>
  );
}

/** What the user says has become of columns, when the history leaves that open. */
export function useDeclarations() {
  const [renamed, setRenamed] = useState('');
  const [dropped, setDropped] = useState('');
  const body = { renames: listOf(renamed), drops: listOf(dropped) };
  return {
    renamed,
    setRenamed,
    dropped,
    setDropped,
    body,
    flags: flagsOf({ rename: body.renames, drop: body.drops }),
  };
}

export function Declarations({ of }: { readonly of: ReturnType<typeof useDeclarations> }) {
  return (
    <>
      <TextField
        label="Renamed columns (--rename)"
        hint="users.mail=email, …"
        value={of.renamed}
        onInput={of.setRenamed}
      />
      <TextField
        label="Dropped columns (--drop), whose values are discarded"
        hint="users.newsletter, …"
        value={of.dropped}
        onInput={of.setDropped}
      />
    </>
  );
}

export function listOf(text: string): string[] {
  return text.split(',').flatMap((item) => item.trim() || []);
}

/** Returns ` --name value` for each value. */
export function flagsOf(options: Readonly<Record<string, readonly string[]>>): string {
  return Object.entries(options)
    .flatMap(([name, values]) => values.map((value) => ` --${name} ${quoted(value)}`))
    .join('');
}
