/** The row filters, which appear as chips beside the table's name. */
import { useState } from 'preact/hooks';
import { Select } from '../../design/controls.tsx';
import { Icon } from '../../design/icon.tsx';
import { Popover } from '../../design/popover.tsx';
import type { Table } from '../../state/schema.ts';
import { type Filter, OPERATORS } from './paging.ts';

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

interface FilterFormProps {
  readonly table: Table;
  readonly onAdd: (filter: Filter) => void;
}

export function FilterForm({ table, onAdd }: FilterFormProps) {
  const [column, setColumn] = useState(table.columns[0]?.name ?? '');
  const [operator, setOperator] = useState<Filter['operator']>('is');
  const [value, setValue] = useState('');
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
            onAdd({ column, operator, value });
            setValue('');
            close();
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
          <button type="submit" class="button main">
            Filter
          </button>
        </form>
      )}
    </Popover>
  );
}
