/** Where the statements of a text begin and end, and which of them the cursor is in. */
import { SqlSplitter } from '../../../cli/shell/splitter.ts';

export interface Piece {
  readonly sql: string;
  readonly from: number;
  readonly to: number;
}

/** Blanks that the splitter turns into plain ones. */
const STRANGE_BLANKS = /[\u00a0\u2007\u202f\u3000\ufeff]/g;

export function statementsIn(text: string): readonly Piece[] {
  const splitter = new SqlSplitter();
  const found = text.split('\n').flatMap((line) => splitter.pushLine(line));
  const rest = splitter.finish();
  const sqls = [...found, ...(rest === null ? [] : [rest.statement])].map((statement) => statement.text);
  const plain = text.replace(STRANGE_BLANKS, ' ');
  let at = 0;
  return sqls.map((sql) => {
    const from = Math.max(at, plain.indexOf(sql, at));
    at = from + sql.length;
    return { sql, from, to: at };
  });
}

/** The one that `at` stands in or right behind; else the next; else the last. */
export function statementAt(text: string, at: number): Piece | null {
  const pieces = statementsIn(text);
  return pieces.find(({ to }) => at <= to) ?? pieces.at(-1) ?? null;
}

export function leavesTransactionOpen(sqls: readonly string[]): boolean {
  /** Savepoints by name; null stands for BEGIN. */
  let open: (string | null)[] = [];
  for (const sql of sqls) {
    const words: readonly string[] =
      sql
        .replace(/--.*|\/\*[\s\S]*?\*\//g, ' ')
        .toUpperCase()
        .match(/\w+/g) ?? [];
    const [verb] = words;
    const name = words.at(-1) ?? '';
    if (verb === 'BEGIN') open.push(null);
    else if (verb === 'SAVEPOINT') open.push(name);
    else if (verb === 'RELEASE' && open.includes(name)) open = open.slice(0, open.lastIndexOf(name));
    else if (verb === 'COMMIT' || verb === 'END' || (verb === 'ROLLBACK' && !words.includes('TO'))) open = [];
  }
  return open.length > 0;
}
