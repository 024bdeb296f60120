// A global setup of vitest, which runs it only if a system test is selected.
import { ensurePackages, FOR_SYSTEM_TESTS } from './dev-dependencies.js'

export const setup = () => ensurePackages(FOR_SYSTEM_TESTS)
