// The parts of Node that this package uses, so that it compiles from a checkout without @types/node.
declare module "node:net";
declare module "node:tls";
declare module "node:buffer";
declare module "node:process";
declare module "node:stream";
declare module "node:timers";
declare module "node:child_process";
declare module "node:fs/promises";
