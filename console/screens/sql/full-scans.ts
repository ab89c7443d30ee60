/** Finds the steps of a query plan that may read all rows of a table. */
export interface Step {
  readonly id: string;
  readonly parent: string;
  readonly detail: string;
}

/** A row of EXPLAIN. Its index is its address. */
export interface Instruction {
  readonly opcode: string;
  readonly p1: number;
  readonly p2: number;
}

/** These instructions never skip a row of a loop, although their second operand may equal an address. */
const KEEPS_ROW = /^(?:Column|Rowid|IdxRowid|DeferredSeek|Integer|Null|Copy|SCopy|ResultRow|Function|IfPos)$/;

/** Returns the ids of the steps. A partial index has only some rows, and a LIMIT may end a scan early. */
export function fullScansIn(
  steps: readonly Step[],
  program: readonly Instruction[],
  partialIndexes: readonly string[],
): ReadonlySet<string> {
  const intermediate = new Set(
    steps.map(({ detail }) => /^(?:MATERIALIZE|CO-ROUTINE) (.+)/s.exec(detail)?.[1]),
  );
  const scans = steps.filter(({ detail }) => {
    const name = /^SCAN (.+?)(?: LEFT-JOIN)?$/s.exec(detail)?.[1];
    return (
      name !== undefined &&
      !intermediate.has(name) &&
      !/ VIRTUAL TABLE |CONSTANT ROW|VALUES CLAUSE/.test(name)
    );
  });
  const stored = new Set(
    program.filter(({ opcode }) => /^(?:OpenRead|OpenWrite|ReopenIdx)$/.test(opcode)).map(({ p1 }) => p1),
  );
  const loops = program.flatMap(({ opcode, p1 }, at) =>
    /^(?:Rewind|Last)$/.test(opcode) && stored.has(p1) ? at : [],
  );
  // The plan does not say which loop is a step's, so they are paired only if there are equally many.
  const isLimited = (i: number): boolean => loops.length === scans.length && endsAtLimit(program, loops[i]!);
  const isPartial = ({ detail }: Step): boolean =>
    partialIndexes.includes(/ USING (?:COVERING )?INDEX (.+?)(?: LEFT-JOIN)?$/s.exec(detail)?.[1] ?? '');
  return new Set(scans.filter((step, i) => !isLimited(i) && !isPartial(step)).map(({ id }) => id));
}

/** Returns true if every row of the loop that begins at `start` counts towards a LIMIT that ends it. */
function endsAtLimit(program: readonly Instruction[], start: number): boolean {
  const end = program.findIndex(
    ({ opcode, p1 }, at) => at > start && /^(?:Next|Prev)$/.test(opcode) && p1 === program[start]!.p1,
  );
  const body = end < 0 ? [] : program.slice(start + 1, end);
  return (
    body.some(({ opcode, p2 }) => opcode === 'DecrJumpZero' && p2 > end) &&
    body.every(({ opcode, p2 }) => p2 !== end || KEEPS_ROW.test(opcode))
  );
}
