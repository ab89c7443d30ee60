/** Some commands need an optional peer dependency, which npm does not install with Tidemark. */
import { createRequire } from 'node:module';

export function isInstalled(name: string): boolean {
  try {
    createRequire(import.meta.url).resolve(name);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'MODULE_NOT_FOUND';
  }
}

export function installAdvice(name: string): string {
  return `Run \`npm install ${name}\` where Tidemark is installed (with -g if it is global).`;
}
