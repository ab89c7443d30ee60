/** Names Node.js and Tidemark by the paths that stay valid when either is upgraded into another folder. */
import { realpathSync } from 'node:fs';
import { delimiter, isAbsolute, join } from 'node:path';
import { unlessThrown } from '../../../src/base/errors.ts';
import type { CliContext } from '../../terminal/context.ts';

type Command = readonly [node: string, script: string];

let found: Command | undefined;

/** The first call must come before an upgrade, while the links still lead to the running files. */
export function installedCommand({ env, commandPath }: Pick<CliContext, 'env' | 'commandPath'>): Command {
  const onPath = (env.PATH ?? '').split(delimiter).map((folder) => join(folder, 'node'));
  found ??= [
    linkTo(process.execPath, [process.argv0, ...onPath]),
    linkTo(commandPath, process.argv.slice(1, 2)),
  ];
  return found;
}

function linkTo(file: string, candidates: readonly string[]): string {
  const leadsThere = (path: string): boolean => unlessThrown(() => realpathSync(path) === file, false);
  return candidates.filter(isAbsolute).find(leadsThere) ?? file;
}
