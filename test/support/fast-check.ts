import * as fc from 'fast-check';

// A failure must repeat on every run. Set TEST_SEED to try other inputs.
fc.configureGlobal({ seed: Number(process.env['TEST_SEED'] ?? 1) });

export default fc;
