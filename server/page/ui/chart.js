// Line and bar charts.
