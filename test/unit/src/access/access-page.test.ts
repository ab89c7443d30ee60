/** Checks the table of required roles in docs/reference/roles.md. `npx vitest run FILE -u` regenerates it. */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import {
  type RouteEntry,
  STATEMENTS,
  type StatementEntry,
  TIMELINE_STATEMENTS,
  type TimelineEntry,
} from '../../../../src/access/needs.ts';
import { ALL_ROUTES } from '../../../support/clients/routes.ts';

const path = join(resolve(import.meta.dirname, '../../../..'), 'docs/reference/roles.md');

function roleText(need: RouteEntry): string {
  if ('isPublic' in need) return 'no token';
  if ('anyToken' in need) return 'any token';
  if ('computeNodes' in need) return 'compute nodes only';
  if ('cluster' in need) return `\`${need.cluster}\` on \`*\``;
  if ('volume' in need) return `\`${need.volume}\``;
  return Object.entries('query' in need ? need.query : { ...need.body, ...need.optional })
    .map(([field, role]) => `\`${role}\` on \`${field}\``)
    .join(', ');
}

function timelineRole({ on, example }: TimelineEntry): string {
  const roles = Object.entries(on).map(([part, role]) => {
    const isNew = part === 'name' && example.startsWith('CREATE');
    return `\`${role}\`${Object.keys(on).length > 1 ? ` on ${isNew ? 'name' : 'volume'}` : ''}`;
  });
  return roles.length === 0 ? 'any role; lists only the volumes that the client may read' : roles.join(', ');
}

/** Routes with the same role and description share a row. */
function routeRows(): string[] {
  const routesByCells = new Map<string, string[]>();
  for (const [route, need] of ALL_ROUTES) {
    const cells = `${roleText(need)} | ${need.what}`;
    routesByCells.set(cells, [...(routesByCells.get(cells) ?? []), `\`${route}\``]);
  }
  return [...routesByCells].map(([cells, routes]) => `| ${routes.join(', ')} | ${cells} |\n`);
}

it('is in docs/reference/roles.md', async () => {
  const routes = routeRows();
  const statements = (Object.entries(STATEMENTS) as [string, StatementEntry][]).map(
    ([kind, { role, pragmas = [] }]) => {
      const names = pragmas.length === 0 ? '' : `: ${pragmas.map((name) => `\`${name}\``).join(', ')}`;
      return `| ${kind}${names} | ${role === null ? 'always forbidden' : `\`${role}\``} |\n`;
    },
  );
  const timelines = (Object.values(TIMELINE_STATEMENTS) as TimelineEntry[]).map(
    (entry) => `| \`${entry.example}\` | ${timelineRole(entry)} |\n`,
  );
  const page = readFileSync(path, 'utf8')
    .replace(/(\n\| path \|.*\n\| --- .*\n)(?:\|.*\n)*/, (_, head: string) => head + routes.join(''))
    .replace(/(\n\| statements \|.*\n\| --- .*\n)(?:\|.*\n)*/, (_, head: string) =>
      [head, ...statements, ...timelines].join(''),
    );
  await expect(page).toMatchFileSnapshot(path);
});
