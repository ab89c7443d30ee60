/** The shell side of `.dump`, which writes to the output or to a file. */
import { dump } from '../../../compute-node/features/dump/dump.ts';
import { usage } from '../../shell/dot-commands.ts';
import type { Write } from '../../shell/render/renderer.ts';
import type { ShellState } from '../../shell/state.ts';
import { writeWhole } from '../../text/write-file.ts';

/** A dump goes to its file in chunks of this size, not row by row. */
const DUMP_WRITE_CHARS = 64 * 1024;

export async function runDump(shell: ShellState, args: readonly string[]): Promise<void> {
  const at = args.findIndex((word) => word.startsWith('>'));
  const path = at < 0 ? null : args[at]!.slice(1) || (args[at + 1] ?? '');
  const [pattern = null, ...others] = at < 0 ? args : args.slice(0, at);
  const hasWordsAfterFile = at >= 0 && args.length > at + (args[at] === '>' ? 2 : 1);
  if (path === '' || others.length > 0 || hasWordsAfterFile) throw usage('.dump [TABLE] [> FILE]');
  if (path === null) return dump(shell.client, shell.writeData, pattern);
  await writeWhole(path, async (file) => {
    let pending = '';
    const write: Write = (text) => {
      pending += text;
      if (pending.length < DUMP_WRITE_CHARS) return;
      const chunk = pending;
      pending = '';
      return file.writeFile(chunk);
    };
    await dump(shell.client, write, pattern);
    await file.writeFile(pending);
  });
}
