/** PostgreSQL's point-in-time recovery, from a base backup and the log that its primary still has. */
import { execFile } from 'node:child_process';
import { appendFileSync, mkdtempSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../../client/local-cluster/ports.ts';
import type { SuiteScope } from '../suite.ts';
import type { PostgresPrograms, Server } from './postgres-programs.ts';

export interface BaseBackup {
  /** Resolves when a new server accepts writes, with the state at the restore point. */
  recover(restorePoint: string): Promise<Recovered>;
}

export interface Recovered extends AsyncDisposable {
  readonly port: number;
  readonly copyingMs: number;
}

/** The backup is deleted with the primary's files. */
export async function baseBackup(
  { programs, primary }: { readonly programs: PostgresPrograms; readonly primary: Server },
  context: SuiteScope,
): Promise<BaseBackup> {
  const backup = mkdtempSync(join(dirname(primary.data), 'backup-'));
  programs.own(backup);
  const source = `--dbname=host=127.0.0.1 port=${primary.port} user=bench`;
  await programs.call('pg_basebackup', [source, `--pgdata=${backup}`, '--checkpoint=fast']);
  return {
    async recover(restorePoint) {
      const data = `${backup}-recovered`;
      const [port] = (await freePorts('127.0.0.1', 1, new Set())) as [number];
      const startedMs = performance.now();
      await promisify(execFile)('cp', ['-a', backup, data]);
      const copyingMs = performance.now() - startedMs;
      const settings = [
        `port = ${port}`,
        "synchronous_standby_names = ''",
        // The first connection then succeeds only after the recovery.
        'hot_standby = off',
        `restore_command = 'cp ${primary.data}/pg_wal/%f %p'`,
        `recovery_target_name = '${restorePoint}'`,
        "recovery_target_action = 'promote'",
      ];
      appendFileSync(join(data, 'postgresql.conf'), `${settings.join('\n')}\n`);
      writeFileSync(join(data, 'recovery.signal'), '');
      const server = await programs.start(data, port, context);
      return {
        port,
        copyingMs,
        async [Symbol.asyncDispose]() {
          await server.stop();
          await rm(data, { recursive: true });
        },
      };
    },
  };
}
