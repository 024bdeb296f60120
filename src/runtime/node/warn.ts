/** Emits a process warning for a problem that has no other listener. */
export const warn = (problem: Error): void => process.emitWarning(problem)
