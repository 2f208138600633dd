/**
 * Loads Bull Board on demand. An `import` would fail before the version can be checked, because old
 * versions lack the file. Bundlers and file tracers still follow this `require`.
 */
exports.load = (): unknown => require('@bull-board/api/dist/queueAdapters/base.js');

/** Returns the path of the package's main file. In a bundle, it returns something else or throws. */
exports.locate = (): unknown => require.resolve('@bull-board/api');
