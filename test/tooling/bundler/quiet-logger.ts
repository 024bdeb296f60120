import { nodeTime } from '../../../src/runtime/node/node-time.ts'

// Tests provoke failures on purpose. A test that checks the log passes a logger of its own.
Object.assign(nodeTime.logger, { warn() {}, error() {} })
