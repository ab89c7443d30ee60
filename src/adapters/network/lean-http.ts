/** `node:http` for code that runs in a small process. An `import` of it also loads Node.js's `fetch`, which takes 15 MiB. */
export const http = process.getBuiltinModule('node:http');
