export { freeBasePort } from '../../src/proof/clusters/free-ports.ts'
