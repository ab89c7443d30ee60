/** Tests `tidemark changes` and `tidemark log` against a server that sends scripted lines. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Writable } from 'node:stream';
import { Command } from 'commander';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { addChangesCommand } from '../../../../../cli/features/changes/changes.ts';
import { addLogCommand } from '../../../../../cli/features/changes/log.ts';
import type { CliContext } from '../../../../../cli/terminal/context.ts';
import { PLAIN } from '../../../../../cli/terminal/style.ts';

const ROW = { kind: 'insert', table: 't' };
const commit = (lsn: number) => ({ kind: 'commit', cursor: `v.${lsn}.0` });
const failure = (code: string) => ({ kind: 'error', error: { code, message: code } });
const textOf = (lines: readonly object[]): string =>
  lines.map((line) => `${JSON.stringify(line)}\n`).join('');

let folder: string;
let file: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tidemark-cursor-'));
  file = join(folder, 'cursor');
  // The command's signal handlers would end the process that runs the tests.
  vi.spyOn(process, 'once').mockReturnValue(process);
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(folder, { recursive: true });
});

/** Each request gets the next response. `flush` is called to complete each write to stdout. */
async function run(
  args: readonly string[],
  responses: readonly (readonly object[])[],
  flush = (done: () => void): unknown => done(),
) {
  const queries: Record<string, string>[] = [];
  const server = createServer((request, response) => {
    response.end(textOf(responses[queries.length] ?? [failure('INTERNAL')]));
    queries.push(Object.fromEntries(new URL(request.url ?? '', 'http://test').searchParams));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close().closeAllConnections());
  let out = '';
  const stdout = new Writable({
    write: (chunk, _encoding, done) => {
      out += chunk;
      flush(done);
    },
  });
  const env = { TIDEMARK_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
  const context = { stdout, stderr: new PassThrough(), env, style: PLAIN } as unknown as CliContext;
  const program = new Command().exitOverride();
  addChangesCommand(program, context);
  addLogCommand(program, context);
  const code = await program.parseAsync(args, { from: 'user' }).then(
    () => null,
    (error: { code: string }) => error.code,
  );
  return { code, out, queries };
}

describe('tidemark changes --pipe-to', () => {
  const pipeTo = (command: string) =>
    run(['changes', '--cursor-file', file, '--pipe-to', command], [[ROW, commit(2), failure('GONE')]]);

  it('saves the cursor after the command has read all lines and succeeded', async () => {
    const copy = join(folder, 'copy');
    expect(await pipeTo(`cat > '${copy}' && test ! -e '${file}'`)).toMatchObject({ code: 'GONE', out: '' });
    expect(readFileSync(copy, 'utf8')).toBe(textOf([ROW, commit(2)]));
    expect(readFileSync(file, 'utf8')).toBe('v.2.0\n');
  });

  it.each(['cat > /dev/null; exit 3', 'exit 3'])('saves no cursor after `%s`', async (command) => {
    expect((await pipeTo(command)).code).toBe('BAD_REQUEST');
    expect(existsSync(file)).toBe(false);
  });
});

describe('tidemark changes', () => {
  it('saves a cursor only after its lines have been flushed', async () => {
    let wasSavedEarly = false;
    // Nothing can be awaited here, because the command must do nothing during the pause.
    const slowly = (done: () => void) =>
      setTimeout(() => {
        wasSavedEarly ||= existsSync(file);
        done();
      }, 200);
    await run(['changes', '--cursor-file', file], [[ROW, commit(2), ROW, failure('GONE')]], slowly);
    expect([wasSavedEarly, readFileSync(file, 'utf8')]).toEqual([false, 'v.2.0\n']);
  });

  it('prefers its cursor file to --from, and does not start again if the file is damaged', async () => {
    const args = ['changes', '--snapshot', '--from', '-1h', '--cursor-file', file];
    writeFileSync(file, 'v.7.0\n');
    expect(await run(args, [[failure('GONE')]])).toMatchObject({
      code: 'GONE',
      queries: [{ from: 'v.7.0' }],
    });
    writeFileSync(file, '');
    expect(await run(args, [])).toMatchObject({ code: 'BAD_REQUEST', queries: [] });
  });

  it('resumes after an outage between commits, but not inside one, where it would repeat lines', async () => {
    const responses = [
      [ROW, commit(2), failure('DATA_AT_RISK')],
      [commit(4), ROW, failure('UNAVAILABLE')],
    ];
    expect(await run(['changes'], responses)).toMatchObject({
      code: 'UNAVAILABLE',
      out: textOf([ROW, commit(2), commit(4), ROW]),
      queries: [{}, { from: 'v.2.0' }],
    });
  });

  it("prints only rows in Debezium's format, and still saves the cursor", async () => {
    const lines = [{ kind: 'heartbeat', cursor: 'v.1.0' }, { op: 'c' }, commit(2), failure('UNSUPPORTED')];
    const { out } = await run(['changes', '--format', 'debezium', '--cursor-file', file], [lines]);
    expect([out, readFileSync(file, 'utf8')]).toEqual(['{"op":"c"}\n', 'v.2.0\n']);
  });
});

describe('tidemark log', () => {
  const end = (next: string | null) => ({ kind: 'end', searched: 100, reachedMicros: 0, next });

  it('continues a search over several requests', async () => {
    const { out, queries } = await run(['log', '--kind', 'delete'], [[end('lsn:9')], [end(null)]]);
    expect(out).toBe('No commit matches. Searched 200 commits of main.\n');
    expect(queries).toMatchObject([{ kind: 'delete' }, { kind: 'delete', at: 'lsn:9' }]);
  });

  it('does not report an incomplete search as one without a match', async () => {
    const progress = { kind: 'progress', searched: 5, reachedMicros: 0 };
    expect(await run(['log'], [[end('lsn:9')], [progress]])).toMatchObject({ code: 'UNAVAILABLE', out: '' });
  });
});
