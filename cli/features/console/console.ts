/** `tidemark console` opens a compute node's web console in the browser. */
import { spawn } from 'node:child_process';
import type { Command } from 'commander';
import { TidemarkError } from '../../../src/base/errors.ts';
import { AdminClient } from '../../../client/remote/admin.ts';
import { refusalFromHttp } from '../../../client/remote/hrana-socket.ts';
import { DEFAULT_VOLUME, type Target } from '../../../client/remote/target.ts';
import type { CliContext } from '../../terminal/context.ts';
import { targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';
import { locate } from '../../../client/remote/locate.ts';

const NOT_FOUND = 404;

interface ConsoleFlags extends TargetFlags {
  readonly open?: boolean;
}

export function addConsoleCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'console')
    .description(
      'Open the web console in a browser, to view data, run SQL, and inspect history and the cluster.',
    )
    .argument('[URL]', 'URL of a compute node, or of a volume or point in time on it')
    .option('--no-open', 'print the URL without opening a browser')
    .action(async (url: string | undefined, flags: ConsoleFlags) => {
      const target = await locate(targetOf(flags, context, url));
      const { ok, status, body } = await new AdminClient(target).answers('/-/');
      if (!ok && status !== NOT_FOUND) throw refusalFromHttp(status, body, target.httpOrigin);
      if (!ok) {
        throw new TidemarkError('UNSUPPORTED', `the compute node at ${target.httpOrigin} has no console`, {
          nextStep:
            'Start a compute node of this release, or build the console with `npm ci && npm run build`.',
        });
      }
      const address = consoleUrl(target);
      context.stdout.write(`${address}\n`);
      if (flags.open !== false && !(await openBrowser(address)))
        context.stderr.write('Could not open a browser. Open the URL above in your browser.\n');
    });
}

function consoleUrl({ httpOrigin, volume }: Pick<Target, 'httpOrigin' | 'volume'>): string {
  return `${httpOrigin}/-/${volume === DEFAULT_VOLUME ? '' : `#/${encodeURI(volume)}`}`;
}

const OPENERS: Readonly<Partial<Record<NodeJS.Platform, readonly string[]>>> = {
  darwin: ['open'],
  win32: ['rundll32', 'url.dll,FileProtocolHandler'],
};

/** Opens the browser without waiting for the launcher, which may run for as long as the browser does. */
function openBrowser(address: string): Promise<boolean> {
  const [command = '', ...args] = OPENERS[process.platform] ?? ['xdg-open'];
  return new Promise((resolve) => {
    const opener = spawn(command, [...args, address], { stdio: 'ignore', detached: true });
    opener.once('error', () => resolve(false));
    opener.once('spawn', () => {
      opener.unref();
      resolve(true);
    });
  });
}
