/** The option that selects the directory of a local cluster. */
import { DEFAULT_DATA } from '../../client/local-cluster/layout.ts';
import type { CliContext } from '../terminal/context.ts';

export const DATA_OPTION = [
  '--data <DIR>',
  `data directory (TIDEMARK_DATA; default ${DEFAULT_DATA})`,
] as const;

export function directoryOf(flags: { readonly data?: string }, { env }: CliContext): string {
  return flags.data ?? (env.TIDEMARK_DATA || DEFAULT_DATA);
}
