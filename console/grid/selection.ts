/** Remembers the selection by the names of its rows, so that it never passes to other rows when they move. */
export interface Spot {
  readonly row: number;
  readonly column: number;
}

export interface Selection {
  readonly spot: Spot;
  /** The first and last selected row, or null if only the current cell is selected. */
  readonly rows: readonly [first: number, last: number] | null;
  /** False if `spot` only stands in, because the user has chosen no row, or the chosen rows have gone or parted. */
  readonly isChosen: boolean;
}

export interface Choice {
  /** Where the current cell was. It stays near there if its row goes. */
  readonly spot: Spot;
  /** The name of the current row, or null if the user has not chosen one. */
  readonly current: string | null;
  readonly selected: readonly string[] | null;
}

/** `anchor` is the row at which a selection of rows began. */
export function choiceOf(names: readonly string[], spot: Spot, anchor: number | null): Choice {
  const selected =
    anchor === null ? null : names.slice(Math.min(anchor, spot.row), Math.max(anchor, spot.row) + 1);
  return { spot, current: names[spot.row] ?? null, selected };
}

export function selectionOf({ spot, current, selected }: Choice, names: readonly string[]): Selection {
  const found = current === null ? -1 : names.indexOf(current);
  const row = found >= 0 ? found : Math.max(0, Math.min(spot.row, names.length - 1));
  const single = { spot: { ...spot, row }, rows: null };
  if (selected === null) return { ...single, isChosen: found >= 0 };
  const first = names.indexOf(selected[0]!);
  const isIntact = first >= 0 && selected.every((name, i) => names[first + i] === name);
  return { ...single, rows: isIntact ? [first, first + selected.length - 1] : null, isChosen: isIntact };
}

/** Returns the row from which Shift extends the selection. */
export function anchorOf({ spot, rows }: Selection): number {
  if (rows === null) return spot.row;
  return spot.row === rows[0] ? rows[1] : rows[0];
}
