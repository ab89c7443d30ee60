/** The arenas by name, each loaded on demand. The `cluster` arena is the simulator. */
import type { ArenaName } from '../mutant.ts';
import type { Arena } from './arena.ts';

export async function arenaOf(name: ArenaName, hint: Readonly<Record<string, unknown>> = {}): Promise<Arena> {
  switch (name) {
    case 'pages':
      return (await import('./pages.ts')).pages;
    case 'members':
      return (await import('./members.ts')).members;
    case 'forgetting':
      return (await import('./forgetting.ts')).forgetting(hint);
    case 'take-over':
      return (await import('./take-over.ts')).takeOver;
    case 'installs':
      return (await import('./take-over.ts')).installs;
    case 'losses':
      return (await import('./take-over.ts')).losses;
    case 'sleep':
      return (await import('../../volumes/sleep-arena.ts')).sleep(hint);
    case 'copies':
      return (await import('./copies.ts')).copies;
    case 'engine':
      return (await import('./engine.ts')).engine;
    case 'concurrent':
      return (await import('./concurrent.ts')).concurrent;
    case 'readers':
      return (await import('./readers.ts')).readers;
    case 'seats':
      return (await import('./pool.ts')).seats;
    case 'moves':
      return (await import('./pool.ts')).moves(hint);
    case 'reruns':
      return (await import('./reruns.ts')).reruns;
    case 'cache-file':
      return (await import('./cache-file.ts')).cacheFile;
    case 'output':
      return (await import('./output.ts')).output;
    case 'codec':
      return (await import('./codec.ts')).codec;
    case 'memory':
      return (await import('./memory.ts')).memory;
    case 'journal':
      return (await import('./journal.ts')).journal;
    case 'leveldb':
      return (await import('./leveldb.ts')).levelDb(hint);
    case 'floor':
      return (await import('./floor.ts')).floor;
    case 'quorums':
      return (await import('./quorums.ts')).quorums;
    case 'inventories':
      return (await import('./inventories.ts')).inventories;
    case 'leases':
      return (await import('./leases.ts')).leases;
    case 'lease-cases':
      return (await import('./lease-cases.ts')).leaseCases(hint);
    case 'registers':
      return (await import('./registers.ts')).registers;
    case 'staleness':
      return (await import('./staleness.ts')).staleness;
    case 'levels':
      return (await import('./levels.ts')).levels;
    case 'deployment-cases':
      return (await import('./deployment-cases.ts')).deploymentCases;
    case 'clone-cases':
      return (await import('./clone-cases.ts')).cloneCases(hint);
    case 'name-cases':
      return (await import('./clone-cases.ts')).cloneCases(
        hint,
        (await import('../../names/cases.ts')).NAME_CASES,
      );
    case 'names':
      return (await import('./deployments.ts')).deployments(
        hint,
        (await import('../../names/run-seed.ts')).runNameSeed,
      );
    case 'region-cases':
      return (await import('./region-cases.ts')).regionCases(hint);
    case 'token-cases': {
      const { TOKEN_CASES } = await import('../../../support/features/token-cases/cases.ts');
      return (await import('./region-cases.ts')).regionCases(hint, TOKEN_CASES);
    }
    case 'history-cases': {
      const { HISTORY_CASES } = await import('../../../support/compute/history-cases.ts');
      return (await import('./region-cases.ts')).regionCases(hint, HISTORY_CASES);
    }
    case 'regions':
      return (await import('./regions.ts')).regions(hint);
    case 'deployments':
      return (await import('./deployments.ts')).deployments(hint);
    case 'tests':
      return (await import('./tests.ts')).tests(hint);
    case 'cluster':
      return (await import('./cluster.ts')).cluster(hint);
  }
}
