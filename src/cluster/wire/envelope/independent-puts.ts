import type { WriteRequirements } from './envelope.ts'

/**
 * Marks a commit as puts to a leaderless keyspace that need not be atomic. No causal context has this form.
 */
export const INDEPENDENT_PUTS: WriteRequirements = { after: 0, replaces: 'independent puts' }
