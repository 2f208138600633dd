/** The package declares no types for this build, which has the API of the main one. */
declare module 'msgpackr/index-no-eval' {
  const msgpackr: typeof import('msgpackr');
  export default msgpackr;
}
