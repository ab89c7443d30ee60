/** The warning that `up` and `status` give while a cluster that should be encrypted has unencrypted storage nodes. */
import { join } from 'node:path';
import { shellWord } from '../terminal/shell-word.ts';

/**
 * Returns the warning, or null if none applies. `plainNodes` are the storage nodes with an unencrypted
 * directory. `directory` holds the node directories of `up`, and is null for `status`.
 */
export function unusedKeyWarning(plainNodes: readonly string[], directory: string | null): string | null {
  const [first] = plainNodes;
  if (first === undefined) return null;
  const step =
    directory === null
      ? `stop ${first}, delete its data directory, start it again with the key`
      : `stop this command, run \`rm -r ${shellWord(join(directory, first))}\`, start again with the same flags`;
  return (
    `Warning: the data of ${plainNodes.join(', ')} is NOT encrypted, and neither are new writes: ` +
    'a data directory that was created without a key stays unencrypted.\n' +
    `  To encrypt it, rebuild one storage node at a time from the others, while all are up: ${step},\n` +
    '  and wait until `tidemark status` shows it as "up" before the next one. Never empty two at once.'
  );
}
