/** The options of an import. Their labels name the flags of the command line. */
import type { ImportOptions } from '../../cli/features/import/text/options.ts';
import { COMMON_ENCODINGS } from '../../client/text/text-reader.ts';
import { Check, Select } from '../design/controls.tsx';
import type { DatabaseOptions } from './import-database.ts';

const SEPARATORS = {
  '': 'Detect',
  ',': 'Comma',
  ';': 'Semicolon',
  '\t': 'Tab',
  '|': 'Vertical bar',
} as const;

interface OptionFieldsProps {
  readonly isOpen: boolean;
  readonly options: ImportOptions;
  readonly onChange: (options: ImportOptions) => void;
}

export function OptionFields({ isOpen, options, onChange }: OptionFieldsProps) {
  return (
    <details open={isOpen}>
      <summary>Options</summary>
      <div class="import">
        <label class="labelled">
          Separator (--separator)
          <Select
            value={options.separator ?? ''}
            options={Object.entries(SEPARATORS)}
            onChoose={(separator) => onChange({ ...options, separator: separator || null })}
          />
        </label>
        <label class="labelled">
          Encoding (--encoding)
          <input
            class="field"
            list="import-encodings"
            placeholder="utf-8"
            autocomplete="off"
            spellcheck={false}
            value={options.encoding ?? ''}
            onInput={(event) => onChange({ ...options, encoding: event.currentTarget.value || null })}
          />
        </label>
        <datalist id="import-encodings">
          {COMMON_ENCODINGS.map((name) => (
            <option key={name} value={name} />
          ))}
        </datalist>
        <Check
          label="The first row is data (--no-header)"
          value={options.header === false}
          onChange={(isData) => onChange({ ...options, header: isData ? false : null })}
        />
        <Check
          label="Skip columns that the table does not have (--skip-unknown)"
          value={options.skipUnknown}
          onChange={(skipUnknown) => onChange({ ...options, skipUnknown })}
        />
      </div>
    </details>
  );
}

const DATABASE_FIELDS = [
  { name: 'foreign-keys', label: 'Foreign keys', values: { true: 'On', false: 'Off' } },
  { name: 'sqlean', label: "Functions with SQLean's names", values: { true: "Use SQLean's" } },
  {
    name: 'text-indexes',
    label: 'Full-text indexes that differ',
    values: { rebuild: 'Rebuild', keep: 'Keep' },
  },
  { name: 'partial', label: 'Unsupported virtual tables', values: { true: 'Skip' } },
] as const;

const FIELD_OF_FLAG: Readonly<Record<string, string>> = {
  separator: 'Separator',
  encoding: 'Encoding',
  'no-header': 'The first row is data',
  'skip-unknown': 'Skip columns that the table does not have',
  ...Object.fromEntries(DATABASE_FIELDS.map(({ name, label }) => [name, label])),
};

/** Rewrites advice for the command line, so that it names the dialog's fields. */
export function withFieldNames(advice: string): string {
  return advice.replace(
    /`?--([a-z-]+)(?: [A-Z]+\b|( [^\s`]+)(?=`))?`?/g,
    (whole, flag: string, value = '') =>
      Object.hasOwn(FIELD_OF_FLAG, flag) ? `the option “${FIELD_OF_FLAG[flag]}”${value}` : whole,
  );
}

interface DatabaseFieldsProps {
  readonly isOpen: boolean;
  readonly options: DatabaseOptions;
  readonly onChange: (options: DatabaseOptions) => void;
}

export function DatabaseFields({ isOpen, options, onChange }: DatabaseFieldsProps) {
  return (
    <details open={isOpen}>
      <summary>Options</summary>
      <div class="import">
        {DATABASE_FIELDS.map(({ name, label, values }) => (
          <label key={name} class="labelled">
            {label} (--{name})
            <Select
              value={options[name] ?? ''}
              options={Object.entries({ '': 'Stop if it matters', ...values })}
              onChoose={(value) => onChange({ ...options, [name]: value })}
            />
          </label>
        ))}
      </div>
    </details>
  );
}
