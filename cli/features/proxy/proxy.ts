/** `tidemark proxy` gives an application one address that outlives any compute node. */
import { homedir } from 'node:os';
import { join } from 'node:path';
import { type Command, Option } from 'commander';
import { parseCertificates, readPem } from '../../../src/adapters/tls/certificates.ts';
import { parsePin } from '../../../src/adapters/tls/pin.ts';
import { keepHeapSmall } from '../../../client/features/proxy/small-heap.ts';
import { LOG_SETTINGS, loggerOf } from '../../process/log-settings.ts';
import { serve } from '../../process/serve.ts';
import { addSharedFlags, flagValue, resolveSharedSettings, wholeNumber } from '../../process/settings.ts';
import type { CliContext } from '../../terminal/context.ts';

interface ProxyFlags {
  readonly port: string;
  readonly tlsCa?: string;
  readonly pin?: string;
  readonly data?: string;
}

export function addProxyCommand(program: Command, { env }: CliContext): void {
  const command = program.command('proxy');
  const value = flagValue(command);
  command
    .description('Give an application one address on this machine that outlives any compute node.')
    .argument('<URL...>', 'URLs of compute nodes; the proxy learns the others')
    .option('--port <PORT>', 'port on 127.0.0.1', value, '8080')
    .option('--tls-ca <FILE>', "the cluster's CA certificate (TIDEMARK_TLS_CA)", value)
    .addOption(
      new Option('--pin <PIN>', "the hash of the cluster's CA, instead of its file")
        .argParser(value)
        .conflicts('tlsCa'),
    )
    .option('--data <DIR>', 'where it remembers the compute nodes (default ~/.local/state/tidemark)', value);
  addSharedFlags(command, LOG_SETTINGS);
  command.action(async (urls: readonly string[], flags: ProxyFlags) => {
    const logger = loggerOf(resolveSharedSettings(LOG_SETTINGS, flags, env));
    const pin = flags.pin === undefined ? undefined : parsePin(flags.pin);
    const usesVariable = pin === undefined && urls.some((url) => url.startsWith('https:'));
    const caFile = flags.tlsCa ?? ((usesVariable && env.TIDEMARK_TLS_CA) || undefined);
    const ca = caFile === undefined ? undefined : parseCertificates(caFile, readPem(caFile)).join('');
    const port = wholeNumber(0, 65_535)(flags.port);
    const directory = flags.data ?? join(env.XDG_STATE_HOME || join(homedir(), '.local/state'), 'tidemark');
    keepHeapSmall();
    const { startProxy } = await import('../../../client/features/proxy/proxy.ts');
    await serve('proxy', logger, {}, async () => {
      const { url, close } = await startProxy({ urls, port, ca, pin, directory, logger });
      return { ready: { ready: true, kind: 'proxy', url }, close };
    });
  });
}
