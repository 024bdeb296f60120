import { raftDefaults } from '../config.ts'

/** The timeouts that tests and transcripts assume, independent of the production defaults. */
export const testConfig = { ...raftDefaults, electionTimeoutMs: 300, heartbeatIntervalMs: 50 } as const
