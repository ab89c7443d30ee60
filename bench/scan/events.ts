/** A volume of events and their customers, and the same data in plain SQLite. */
import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { openPlain, type PlainDatabase } from '../plain-sqlite.ts';
import type { SuiteContext } from '../suite.ts';

const EVENTS_PER_CUSTOMER = 40;
const EVENTS_PER_MB = 8_000;
const MEGABYTES = { quick: 100, full: 1_000 };

interface EventsFile {
  readonly plain: PlainDatabase;
  readonly sizeBytes: number;
  readonly events: number;
  /** The rows of both tables. */
  readonly rows: number;
}

/** Writes a SQLite file, and imports it as the target's volume. */
export async function importEvents(context: SuiteContext, target: WsTarget): Promise<EventsFile> {
  const events = EVENTS_PER_MB * (context.megabytes ?? MEGABYTES[context.isQuick ? 'quick' : 'full']);
  const path = join(context.scratch, `${target.volume}.sqlite`);
  context.say(`Writing a file with ${events.toLocaleString('en')} events…`);
  const plain = openPlain(path);
  context.closeLater(() => {
    plain.close();
    rmSync(path);
  });
  fill(plain, events);
  context.say('Importing it…');
  const admin = new AdminDriver(target);
  await admin.importFile(target.volume, path).finally(() => admin.close());
  return { plain, events, sizeBytes: statSync(path).size, rows: events + events / EVENTS_PER_CUSTOMER };
}

function fill(db: PlainDatabase, events: number): void {
  const customers = events / EVENTS_PER_CUSTOMER;
  const series = (count: number): string =>
    `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
  db.exec(`PRAGMA page_size = 4096;
    CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT NOT NULL, country TEXT NOT NULL);
    CREATE TABLE event (id INTEGER PRIMARY KEY, customer INTEGER NOT NULL, kind TEXT NOT NULL,
      amount INTEGER NOT NULL, code TEXT NOT NULL, note TEXT);
    ${series(customers)} INSERT INTO customer SELECT i, 'Customer ' || i, 'country ' || (i % 40) FROM n;
    ${series(events)} INSERT INTO event SELECT i, 1 + abs(random() % ${customers}), 'kind ' || (i % 12), i % 1000,
      hex(randomblob(16)), printf('%.40c%015d', 'n', i * 7919) FROM n;
    CREATE INDEX event_customer ON event (customer)`);
}
