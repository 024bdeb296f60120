import { remoteGround } from './grounds/remote-ground.ts'
import { testGround } from './grounds/test-ground.ts'

// This mostly waits, so it has a separate file that can run in parallel with the others.
testGround('the remote engine on three processes', remoteGround)
