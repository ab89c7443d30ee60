/**
 * Loads the gRPC service definition from proto/tidemark.proto. Its deserializers never throw and never let a
 * malformed message through: each returns either the message, as typed in src/messages, or a `TidemarkError`
 * that says what is wrong.
 *
 * The generic (de)serializers of proto-loader were measured at about 1 µs per append message, a fiftieth of
 * the rest of a round trip, so a custom codec is not worthwhile.
 */
import { fileURLToPath } from 'node:url';
import type { MethodDefinition, ServiceDefinition } from '@grpc/grpc-js';
import { loadSync, type PackageDefinition } from '@grpc/proto-loader';
import { assert } from '../../base/assert.ts';
import { TidemarkError } from '../../base/errors.ts';
import type { StorageNodeMethod, StreamMethod, UnaryMethod } from '../../messages/methods.ts';
import type { Refusal } from '../../messages/refusal.ts';
import { compileShapes, type MessageDescriptor, type ShapeCheck } from './shape.ts';

/**
 * The build copies proto/ next to `dist/src`, so the same relative path works in the repository and in the
 * build.
 */
export const PROTO_PATH = fileURLToPath(new URL('../../../proto/tidemark.proto', import.meta.url));
const SERVICE = 'tidemark.v1.StorageNode';

/** Maps each method to its name in the proto, and says whether it is a bidirectional stream. The names are sent, so they stay when a method is renamed. */
export const WIRE_METHODS: Readonly<
  Record<StorageNodeMethod, { readonly name: string; readonly isStream: boolean }>
> = {
  append: { name: 'Append', isStream: true },
  readPages: { name: 'ReadPages', isStream: true },
  heartbeat: { name: 'Heartbeat', isStream: true },
  registerPrepare: { name: 'RegisterPrepare', isStream: false },
  registerAccept: { name: 'RegisterAccept', isStream: false },
  registerList: { name: 'RegisterList', isStream: false },
  registerScan: { name: 'RegisterScan', isStream: false },
  peek: { name: 'Peek', isStream: false },
  fence: { name: 'Fence', isStream: false },
  inventory: { name: 'Inventory', isStream: false },
  install: { name: 'Install', isStream: false },
  pullRecords: { name: 'PullRecords', isStream: false },
  exchangeMemory: { name: 'ExchangeMemory', isStream: false },
  findCommit: { name: 'FindCommit', isStream: false },
  changedPages: { name: 'ChangedPages', isStream: false },
  pullHistory: { name: 'PullHistory', isStream: false },
  pullPages: { name: 'PullPages', isStream: false },
  digestPages: { name: 'DigestPages', isStream: false },
  beginBulkLoad: { name: 'BeginFilling', isStream: false },
  loadPages: { name: 'FillPages', isStream: false },
  checkBulkLoad: { name: 'CheckFilling', isStream: false },
  salvage: { name: 'Salvage', isStream: false },
  scrub: { name: 'Scrub', isStream: false },
  forget: { name: 'Forget', isStream: false },
  reportRetention: { name: 'TellRetention', isStream: false },
  identify: { name: 'Identify', isStream: false },
  status: { name: 'Status', isStream: false },
};
export const STORAGE_NODE_METHODS = Object.keys(WIRE_METHODS) as readonly StorageNodeMethod[];

export function isStreamMethod(method: StorageNodeMethod): method is StreamMethod {
  return WIRE_METHODS[method].isStream;
}

/** The stream that carries calls of unary methods (client-calls.ts). */
export const CALLS_NAME = 'Call';

export interface CallRequest {
  readonly id: number;
  /** The method's name in the proto. */
  readonly method: string;
  readonly body: Uint8Array;
}

export interface CallReply {
  readonly id: number;
  readonly body: Uint8Array;
  readonly refusal: Refusal | null;
}

const UNARY_METHODS: ReadonlyMap<string, UnaryMethod> = new Map(
  STORAGE_NODE_METHODS.flatMap((method) =>
    isStreamMethod(method) ? [] : [[WIRE_METHODS[method].name, method as UnaryMethod] as const],
  ),
);

export function unaryMethodNamed(name: string): UnaryMethod | null {
  return UNARY_METHODS.get(name) ?? null;
}

/** The result of a deserializer: a well-formed message, or the error that says why it is malformed. */
export type Decoded = object | TidemarkError;

let loaded: ServiceDefinition | undefined;

/** Returns the service definition. The default proto file is loaded only once per process. */
export function storageNodeService(protoPath: string = PROTO_PATH): ServiceDefinition {
  if (protoPath !== PROTO_PATH) return loadService(protoPath);
  loaded ??= loadService(protoPath);
  return loaded;
}

export function methodDefinition(method: StorageNodeMethod): MethodDefinition<object, Decoded> {
  return definitionOf(WIRE_METHODS[method].name);
}

export function callsDefinition(): MethodDefinition<object, Decoded> {
  return definitionOf(CALLS_NAME);
}

function definitionOf(name: string): MethodDefinition<object, Decoded> {
  const definition = storageNodeService()[name];
  assert(definition !== undefined, `proto has no method ${name}`);
  return definition as MethodDefinition<object, Decoded>;
}

function loadService(protoPath: string): ServiceDefinition {
  const definitions = loadProto(protoPath);
  const shapes = compileShapes(messageDescriptors(definitions));
  const service = definitions[SERVICE] as ServiceDefinition | undefined;
  assert(service !== undefined, `${protoPath} defines no service ${SERVICE}`);
  const safe: Record<string, MethodDefinition<object, Decoded>> = {};
  for (const [name, method] of Object.entries(service)) {
    assert('requestType' in method && 'responseType' in method, `method ${name} has no message types`);
    const request = shapes(typeName(method.requestType));
    const response = shapes(typeName(method.responseType));
    safe[name] = {
      ...method,
      requestDeserialize: total(method.requestDeserialize, request, 'BAD_REQUEST'),
      responseDeserialize: total(method.responseDeserialize, response, 'CORRUPT'),
    };
  }
  return safe;
}

function loadProto(protoPath: string): PackageDefinition {
  try {
    return loadSync(protoPath, { longs: Number, keepCase: false, defaults: true, oneofs: true });
  } catch (cause) {
    throw new TidemarkError('IO_ERROR', `cannot load the message definitions ${protoPath}`, {
      cause,
      nextStep:
        'The installation is incomplete: reinstall the package (npm run build copies proto/ into dist/).',
    });
  }
}

function messageDescriptors(definitions: PackageDefinition): ReadonlyMap<string, MessageDescriptor> {
  const messages = new Map<string, MessageDescriptor>();
  for (const definition of Object.values(definitions)) {
    if (!('type' in definition)) continue;
    const descriptor = definition.type as MessageDescriptor;
    messages.set(descriptor.name, descriptor);
  }
  return messages;
}

function typeName(type: unknown): string {
  return (type as { readonly type: { readonly name: string } }).type.name;
}

function total(
  deserialize: (bytes: Buffer) => object,
  check: ShapeCheck,
  code: 'BAD_REQUEST' | 'CORRUPT',
): (bytes: Buffer) => Decoded {
  return (bytes) => {
    let message: object;
    try {
      message = deserialize(bytes);
    } catch (cause) {
      return new TidemarkError(code, 'the message is not valid Protobuf for its type', { cause });
    }
    const fault = check(message);
    return fault === null ? message : new TidemarkError(code, `malformed message: ${fault}`);
  };
}
