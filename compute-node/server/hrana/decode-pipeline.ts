/** Decodes the requests of an HTTP pipeline, and handles those that need no database. */
import { SessionError } from '../../session/errors.ts';
import type { DecodeContext } from './decode-stmt.ts';
import type { PlainResponse } from './encoding.ts';
import { asArray, asInt32, asObject, asText, type JsonObject } from './json-read.ts';
import { MalformedError, ProtocolError } from './protocol-error.ts';
import { decodeStreamRequest, type StreamRequest } from './stream-request.ts';

export type PipelineRequest =
  | { readonly kind: 'perform'; readonly request: StreamRequest }
  /** The request is already handled, because it needs no database. */
  | { readonly kind: 'answered'; readonly type: PlainResponse }
  | { readonly kind: 'refused'; readonly error: SessionError };

interface Pipeline {
  readonly requests: readonly PipelineRequest[];
  readonly closes: boolean;
}

export function decodePipeline(json: unknown, context: DecodeContext): Pipeline {
  let closes = false;
  const requests = asArray(json, 'requests').map((entry, i): PipelineRequest => {
    if (closes) throw new MalformedError(`requests[${i}] follows the request that closes the stream`);
    const object = asObject(entry, `requests[${i}]`);
    if (object.type === 'close') {
      closes = true;
      return { kind: 'answered', type: 'close' };
    }
    try {
      return decodeEntry(object, context);
    } catch (error) {
      if (error instanceof MalformedError) {
        throw new MalformedError(`requests[${i}]: ${error.message}`, error.nextStep);
      }
      // The request is well-formed but cannot run (an unknown sql_id, for example), so only it fails.
      if (error instanceof SessionError && !(error instanceof ProtocolError))
        return { kind: 'refused', error };
      throw error;
    }
  });
  return { requests, closes };
}

function decodeEntry(object: JsonObject, context: DecodeContext): PipelineRequest {
  switch (object.type) {
    case 'store_sql': {
      const id = asInt32(object.sql_id, 'sql_id');
      if (context.sqls.has(id)) throw new ProtocolError(`sql_id ${id} is already in use`);
      context.sqls.store(id, asText(object.sql, 'sql'));
      return { kind: 'answered', type: 'store_sql' };
    }
    case 'close_sql':
      context.sqls.close(asInt32(object.sql_id, 'sql_id'));
      return { kind: 'answered', type: 'close_sql' };
    default: {
      const request = decodeStreamRequest(object.type, object, context);
      if (request === null)
        throw new MalformedError(`${JSON.stringify(object.type)} is not a valid request type`);
      return { kind: 'perform', request };
    }
  }
}
