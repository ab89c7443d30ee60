/** Finds the volumes that the shared list lacks, because it holds only the first page of a large cluster. */
import { isVolumePattern } from '../../src/access/roles.ts';
import { admin, type VolumeNode } from '../api/admin.ts';
import { distinct, volumes } from './cluster.ts';
import { revision } from './revision.ts';
import { useStore } from './store.ts';
import { useRepeated, useRequest } from './use-request.ts';

const TYPING_PAUSE_MS = 120;
const REFRESH_MS = 5_000;
const MAX_PATTERN_CHARS = 63;

interface FoundVolumes {
  /** The shared list, and the first matches of each pattern. */
  readonly all: readonly VolumeNode[];
  /** False until the compute node has responded. */
  readonly isSettled: boolean;
  readonly hasMoreMatches: boolean;
  /** Set if the list or the search has failed. */
  readonly error: Error | null;
}

/** Returns the pattern of the names that contain `text`, or `text` itself if it has a `*` or leaves no room for two. */
export function patternOf(text: string): string {
  const letters = text.trim().toLowerCase();
  return letters === '' || letters.includes('*') || letters.length > MAX_PATTERN_CHARS - 2
    ? letters
    : `*${letters}*`;
}

/** Rejects if the next key has replaced the request. */
export async function afterTyping(signal: AbortSignal): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, TYPING_PAUSE_MS));
  signal.throwIfAborted();
}

/** Sends no request if the shared list is complete, and none for text that is no name or pattern. */
export function useVolumes(patterns: readonly string[]): FoundVolumes {
  const known = useStore(volumes);
  const wanted = known?.isPartial === true ? patterns.filter(isVolumePattern) : [];
  const request = useRequest(
    async (signal) => {
      if (wanted.length > 0) await afterTyping(signal);
      return Promise.all(wanted.map((pattern) => admin.tree(pattern)));
    },
    wanted,
    useStore(revision),
  );
  const { value: pages, error } = useRepeated(request, REFRESH_MS, wanted.length > 0);
  return {
    all: distinct([...(known?.all ?? []), ...(pages ?? []).flatMap((page) => page.volumes)]),
    isSettled: wanted.length === 0 || pages !== null,
    hasMoreMatches: pages?.some(({ next }) => next != null) === true,
    error: error ?? known?.error ?? null,
  };
}

/** Also finds the volume of exactly that name, which may not be among the first matches. */
export function useVolumesContaining(text: string): FoundVolumes {
  return useVolumes([text.trim().toLowerCase(), patternOf(text)]);
}
