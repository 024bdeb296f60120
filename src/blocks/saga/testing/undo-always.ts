/** Options of a saga that every uncaught error compensates, for tests that do not care which error it is. */
export const undoAlways = { onError: () => 'undo' as const }
