// `node ci/lint/tsc.js FILE…` checks the types of these files, with the options of `tsconfig.json`.
// The command `tsc` would also report on every file that they import, so it could have no exceptions.

import ts from "typescript";

const files = process.argv.slice(2);
const config = ts.parseJsonSourceFileConfigFileContent(
  ts.readJsonConfigFile("tsconfig.json", ts.sys.readFile),
  // The files are given, so no folder is searched for them.
  { ...ts.sys, readDirectory: () => files },
  process.cwd(),
);
const host = ts.createCompilerHost(config.options);
const program = ts.createProgram(files, config.options, host);

const diagnostics = [...ts.getConfigFileParsingDiagnostics(config)];
for (const file of files) {
  const source = program.getSourceFile(file);
  if (source === undefined) throw new Error(`TypeScript cannot read ${file}: a script needs an extension such as .js`);
  diagnostics.push(...ts.getPreEmitDiagnostics(program, source));
}
process.stdout.write(ts.formatDiagnostics(ts.sortAndDeduplicateDiagnostics(diagnostics), host));
process.exitCode = diagnostics.length === 0 ? 0 : 1;
