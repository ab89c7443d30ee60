/** Edits become SQL, and the SQL that the user reviews is the SQL that runs. */
import { describe, expect, it } from 'vitest';
import { integer, text } from '../../../console/api/value.ts';
import { editSql, withDeletion, withValue } from '../../../console/screens/data/edits.ts';
import { typedValue } from '../../../console/screens/data/paging.ts';
import { shapeOf } from '../../../console/screens/data/shape.ts';

const column = (name: string, keyPlace: number) => ({
  name,
  type: keyPlace > 0 ? 'INTEGER' : 'TEXT',
  keyPlace,
  isNotNull: false,
  isGenerated: false,
  defaultSql: null,
});
const table = {
  name: 'my table',
  kind: 'table',
  isWithoutRowid: false,
  columns: [column('id', 1), column('order', 0)],
} as const;
const shape = shapeOf(table, []);
const row = { key: [integer(7)], cells: [] };

describe('an edit', () => {
  it('is one statement, with names and texts quoted as they must be', () => {
    const [edit] = withValue(new Map(), row, 'order', text("it's")).values();
    expect(editSql(shape, edit!)).toBe(`UPDATE "my table" SET "order" = 'it''s' WHERE id = 7;`);
  });

  it('disappears when the value is reverted or the deletion is cancelled', () => {
    const edited = withValue(new Map(), row, 'order', text('a'));
    expect(withValue(edited, row, 'order', undefined).size).toBe(0);
    const deleted = withDeletion(edited, row);
    expect([...deleted.values()].map((edit) => editSql(shape, edit))).toEqual([
      'DELETE FROM "my table" WHERE id = 7;',
    ]);
    expect(withDeletion(deleted, row).size).toBe(0);
  });

  it('keeps all digits of a number, and non-numeric input in a text column', () => {
    expect(typedValue('9007199254740993', 'INTEGER')).toEqual(integer('9007199254740993'));
    expect(typedValue('007', 'TEXT')).toEqual(text('007'));
    expect(typedValue('1.5', '')).toEqual({ type: 'float', value: 1.5 });
  });
});

describe('a table whose key is not the rowid', () => {
  it('is addressed by the rowid, under a name that no column hides', () => {
    const named = { ...table, columns: [column('rowid', 0), column('order', 0)] };
    expect(shapeOf(named, []).keys).toEqual(['_rowid_']);
    expect(shapeOf(table, [{ origin: 'pk', column: 'id' }]).keys).toEqual(['rowid']);
  });
});
