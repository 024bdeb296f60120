import * as fc from 'fast-check'

/** Property tests use a fixed seed, so that they give the same result on every machine. `DURE_FUZZ` uses new seeds. */
fc.configureGlobal({ seed: 1 })
