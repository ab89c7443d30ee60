/** The row filters, which appear as chips beside the table's name. */
import { useState } from 'preact/hooks';
import { Button, Select } from '../../design/controls.tsx';
import { Icon } from '../../design/icon.tsx';
import { Popover } from '../../design/popover.tsx';
import type { Table } from '../../state/schema.ts';
import { readingsOf } from './filter-readings.ts';
import { type Filter, OPERATORS } from './filter-sql.ts';
import type { ShownRow } from './paging.ts';

interface FilterChipsProps {
  readonly filters: readonly Filter[];
  readonly onChange: (filters: readonly Filter[]) => void;
}

export function FilterChips({ filters, onChange }: FilterChipsProps) {
  return (
    <>
      {filters.map((filter) => {
        const { column, operator, value } = filter;
        const text = [column, OPERATORS[operator], needsValue(operator) ? value : ''].join(' ').trim();
        return (
          <span key={text} class="filter-chip">
            {text}
            <button
              type="button"
              aria-label={`Remove the filter ${text}`}
              onClick={() => onChange(filters.filter((one) => one !== filter))}
            >
              <Icon name="close" />
            </button>
          </span>
        );
      })}
    </>
  );
}

function needsValue(operator: Filter['operator']): boolean {
  return operator !== 'null' && operator !== 'not null';
}

function meaningText({ value, as }: Filter): string {
  if (as === 'text') return 'Compare as text';
  return `Compare with the ${as === 'time' ? 'year' : 'number'} ${value}`;
}

interface FilterFormProps {
  readonly table: Table;
  /** Some rows of the table, which show what its columns hold. */
  readonly rows: readonly ShownRow[];
  readonly onAdd: (filter: Filter) => void;
}

export function FilterForm({ table, rows, onAdd }: FilterFormProps) {
  const [column, setColumn] = useState(table.columns[0]?.name ?? '');
  const [operator, setOperator] = useState<Filter['operator']>('is');
  const [value, setValue] = useState('');
  const typed = { column, operator, value };
  /** The possible meanings of a filter that the user has submitted. */
  const [asked, setAsked] = useState<{ readonly about: string; readonly filters: readonly Filter[] } | null>(
    null,
  );
  const choices = asked?.about === JSON.stringify(typed) ? asked.filters : [];
  const add = (filter: Filter, close: () => void): void => {
    onAdd(filter);
    setValue('');
    setAsked(null);
    close();
  };
  const submit = (close: () => void): void => {
    const index = table.columns.findIndex(({ name }) => name === column);
    const cells = rows.map((row) => row.cells[index]!);
    const { filters, isDoubtful } = readingsOf(typed, table.columns[index]!.type, cells);
    if (isDoubtful) setAsked({ about: JSON.stringify(typed), filters });
    else add(filters[0]!, close);
  };
  return (
    <Popover
      hint="Filter"
      label={
        <>
          <Icon name="filter" />
          <span class="word">Filter</span>
        </>
      }
    >
      {(close) => (
        <form
          class="filter-form"
          onSubmit={(event) => {
            event.preventDefault();
            submit(close);
          }}
        >
          <Select
            label="Column"
            value={column}
            options={table.columns.map(({ name }) => [name, name])}
            onChoose={setColumn}
          />
          <Select
            label="Comparison"
            value={operator}
            options={Object.entries(OPERATORS)}
            onChoose={setOperator}
          />
          {needsValue(operator) && (
            <input
              class="field"
              autofocus
              aria-label="Value"
              placeholder="Value"
              value={value}
              onInput={(event) => setValue(event.currentTarget.value)}
            />
          )}
          {choices.length > 0 && <p role="status">Choose what “{value}” means here, or correct it.</p>}
          {choices.map((filter) => (
            <Button key={meaningText(filter)} onClick={() => add(filter, close)}>
              {meaningText(filter)}
            </Button>
          ))}
          <button type="submit" class="button main" hidden={choices.length > 0}>
            Filter
          </button>
        </form>
      )}
    </Popover>
  );
}
