/** The error that names a damaged page, so that the node can repair it. */
import { TidemarkError, isTidemarkError } from '../../../src/base/errors.ts';
import type { PageNumber } from '../../../src/log/lsn.ts';
import type { Segment } from '../segment/segment.ts';

/** A page's stored data is damaged. The requester gets CORRUPT, and the page is repaired (repair.ts). */
export class PageDamage extends TidemarkError {
  readonly segments: readonly Segment[];
  readonly page: PageNumber;

  constructor(segments: readonly Segment[], page: PageNumber, message: string) {
    super('CORRUPT', message, {
      nextStep: 'The page will be read from another copy, and this copy will be repaired.',
    });
    this.segments = segments;
    this.page = page;
  }
}

/** Runs `decode` on a stored value of the page and converts a failure into PageDamage. */
export function decodedFor<Value>(segment: Segment, page: PageNumber, decode: () => Value): Value {
  try {
    return decode();
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    throw new PageDamage([segment], page, `page ${page} of ${segment.name}: ${error.message}`);
  }
}
