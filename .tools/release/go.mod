module github.com/fairlead/fairlead/tools/release

go 1.26.7
