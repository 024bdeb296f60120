// A global setup of vitest, which runs it only if a system test is selected.
import { ensureTools, FOR_SYSTEM_TESTS } from './tools.js'

export const setup = () => ensureTools(FOR_SYSTEM_TESTS)
