/**
 * The region of the current AWS profile. The SDK's own lookup cannot be given a default, and asks the instance
 * metadata service when the profile has no region, which stalls on every machine outside AWS.
 */
import { readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';

/** Returns the profile's region, or null if it has none. As in the SDK, the credentials file wins. */
export function regionOfProfile(env: NodeJS.ProcessEnv): string | null {
  const profile = env.AWS_PROFILE || 'default';
  const inConfig = profile === 'default' ? ['default', 'profile default'] : [`profile ${profile}`];
  return (
    regionIn(env.AWS_SHARED_CREDENTIALS_FILE || '~/.aws/credentials', [profile]) ??
    regionIn(env.AWS_CONFIG_FILE || '~/.aws/config', inConfig)
  );
}

function regionIn(path: string, sections: readonly string[]): string | null {
  let text: string;
  try {
    text = readFileSync(path.startsWith('~/') ? join(homedir(), path.slice(2)) : path, 'utf8');
  } catch {
    // The SDK also treats a file that it cannot read as empty.
    return null;
  }
  let isWanted = false;
  for (const line of text.split('\n')) {
    const section = /^\s*\[(.*?)\]/.exec(line)?.[1];
    if (section !== undefined)
      isWanted = sections.includes(section.replace(/["']/g, '').replace(/\s+/g, ' ').trim());
    const region = /^\s*region\s*=\s*([\w-]+)/.exec(line)?.[1];
    if (isWanted && region !== undefined) return region;
  }
  return null;
}
