import type { NodeRuntime } from "./node.js";

export const node: NodeRuntime | undefined = undefined;
