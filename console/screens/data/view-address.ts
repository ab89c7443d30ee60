/** The sort and the filters of a table, as the URL holds them. */
import { type Filter, OPERATORS } from './filter-sql.ts';
import type { View } from './paging.ts';

/** An ascending sort has a sign only if the column's name begins with one. */
export function sortText({ column, isDown }: NonNullable<View['sort']>): string {
  return (isDown ? '-' : /^[-+]/.test(column) ? '+' : '') + column;
}

export function viewOf({ sort, filters }: Readonly<Record<string, string>>): View {
  return {
    sort: sort === undefined ? null : { column: sort.replace(/^[-+]/, ''), isDown: sort.startsWith('-') },
    filters: filtersOf(filters),
  };
}

/** The URL is untrusted input, so invalid filters are ignored. */
function filtersOf(text: string | undefined): View['filters'] {
  try {
    const filters: unknown = JSON.parse(text ?? '[]');
    return Array.isArray(filters) ? filters.filter(isFilter) : [];
  } catch {
    return [];
  }
}

function isFilter(given: Partial<Filter> | null): given is Filter {
  return (
    typeof given?.column === 'string' &&
    typeof given.value === 'string' &&
    Object.hasOwn(OPERATORS, String(given.operator))
  );
}
