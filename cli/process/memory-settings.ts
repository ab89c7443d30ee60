/** The memory setting that storage nodes, compute nodes and `tidemark up` share. */
import { byteCount } from './settings.ts';

export const MEMORY_SETTINGS = {
  memoryBytes: {
    key: 'memoryBytes',
    placeholder: 'BYTES',
    help: "memory from which all budgets are derived; default the container's limit, or else the machine's memory",
    parse: byteCount(),
  },
} as const;
